//! The replies of mail servers (RFC 5321, 4.2), and what their codes mean for a retry.

use std::{fmt, io};

use bursar_outbound::quote;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// The maximum size of a reply, with all its lines.
const REPLY_BYTES_MAX: u64 = 64 << 10;

pub(super) struct Reply {
    pub(super) code: u16,
    /// The text of each line, without the code. Bytes that are not UTF-8 are replaced.
    pub(super) lines: Vec<String>,
}

impl Reply {
    pub(super) async fn read(stream: impl AsyncBufRead + Unpin) -> io::Result<Self> {
        let (mut stream, mut lines) = (stream.take(REPLY_BYTES_MAX), Vec::new());
        loop {
            let mut bytes = Vec::new();
            stream.read_until(b'\n', &mut bytes).await?;
            if !bytes.ends_with(b"\n") {
                return Err(io::Error::other(if stream.limit() == 0 { "the reply is too long" } else { "connection closed" }));
            }
            let line = String::from_utf8_lossy(&bytes);
            let code = line.get(..3).and_then(|digits| digits.parse().ok()).filter(|code| (200..600).contains(code));
            let code = code.ok_or_else(|| io::Error::other(format!("not an SMTP reply: {}", quote(&line))))?;
            lines.push(line[3..].trim_start_matches('-').trim().to_owned());
            if !line[3..].starts_with('-') {
                return Ok(Self { code, lines });
            }
        }
    }

    pub(super) const fn is_positive(&self) -> bool {
        self.code / 100 == 2
    }

    pub(super) const fn is_permanent(&self) -> bool {
        self.code / 100 == 5
    }

    /// Whether a recipient was refused because of its address, and not because of a policy such as that for relaying.
    pub(super) fn is_unknown_mailbox(&self) -> bool {
        matches!(self.code, 550..=553)
            && match self.enhanced_code() {
                // Microsoft 365 uses it for unknown mailboxes, and with these words for domains that it does not serve.
                Some("5.4.1") => !self.mentions(&["relay"]),
                Some(code) => ["5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"].contains(&code),
                // 552 means a full mailbox, or too many recipients.
                None => self.code != 552 && !self.mentions(&["relay", "sender", "auth"]),
            }
    }

    /// Whether a mail was refused because of its sender or account, which affects all messages.
    pub(super) fn is_about_sender(&self) -> bool {
        const CODES: [&str; 12] =
            ["5.1.7", "5.1.8", "5.2.252", "5.4.5", "5.7.8", "5.7.23", "5.7.25", "5.7.26", "5.7.27", "5.7.57", "5.7.60", "5.7.64"];
        match self.enhanced_code() {
            Some(code) if CODES.contains(&code) => true,
            // The size or the format of the content.
            Some(code) if ["5.2.3", "5.3.4"].contains(&code) || code.starts_with("5.6.") => false,
            _ => self.mentions(&["sender", "send as", "sendas", "from address", "not verified", "authenticat"]),
        }
    }

    /// The status code of RFC 3463 of a permanent error, if the server sends one.
    fn enhanced_code(&self) -> Option<&str> {
        self.lines.first()?.split(' ').next().filter(|word| word.starts_with("5."))
    }

    fn mentions(&self, words: &[&str]) -> bool {
        let text = self.lines.join(" ").to_ascii_lowercase();
        words.iter().any(|word| text.contains(word))
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&quote(&format!("{} {}", self.code, self.lines.join(" "))))
    }
}
