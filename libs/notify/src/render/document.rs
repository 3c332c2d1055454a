//! A mail as blocks, and its two forms: plain text and HTML. Blocks contain only text, so names cannot add markup or lines.

use bursar_domain::text::one_line;

pub(super) struct Document {
    pub(super) subject: String,
    pub(super) blocks: Vec<Block>,
}

pub(super) enum Block {
    Heading(&'static str),
    Paragraph(String),
    List(Vec<String>),
    /// Numbered steps, each with an optional command.
    Steps(Vec<(&'static str, Option<String>)>),
    /// An `http` or `https` URL.
    Link(String),
}

impl Document {
    pub(super) fn text(&self) -> String {
        self.blocks.iter().map(Block::text).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn html(&self) -> String {
        let body: String = self.blocks.iter().map(Block::html).collect();
        let title = escape(&self.subject);
        format!("<!DOCTYPE html>\n<html lang=\"en\">\n<head><title>{title}</title></head>\n<body>\n{body}</body>\n</html>\n")
    }
}

impl Block {
    fn text(&self) -> String {
        match self {
            Self::Heading(heading) => format!("{}\n", heading.to_uppercase()),
            Self::Paragraph(text) | Self::Link(text) => format!("{}\n", plain(text)),
            Self::List(items) => items.iter().map(|item| format!("- {}\n", plain(item))).collect::<Vec<_>>().concat(),
            Self::Steps(steps) => {
                let step = |(index, (text, command)): (usize, &(&str, Option<String>))| {
                    let command = command.as_ref().map(|command| format!("     {}\n", plain(command)));
                    format!("{}. {text}\n{}", index + 1, command.unwrap_or_default())
                };
                steps.iter().enumerate().map(step).collect()
            }
        }
    }

    fn html(&self) -> String {
        match self {
            Self::Heading(heading) => format!("<h3>{}</h3>\n", escape(heading)),
            Self::Paragraph(text) => format!("<p>{}</p>\n", escape(text)),
            Self::Link(url) => format!("<p><a href=\"{0}\">{0}</a></p>\n", escape(url)),
            Self::List(items) => {
                let items: Vec<_> = items.iter().map(|item| format!("<li>{}</li>\n", escape(item))).collect();
                format!("<ul>\n{}</ul>\n", items.concat())
            }
            Self::Steps(steps) => {
                let step = |(text, command): &(&str, Option<String>)| {
                    let command = command.as_ref().map(|command| format!("<br><code>{}</code>", escape(command)));
                    format!("<li>{}{}</li>\n", escape(text), command.unwrap_or_default())
                };
                format!("<ol>\n{}</ol>\n", steps.iter().map(step).collect::<String>())
            }
        }
    }
}

fn plain(text: &str) -> String {
    one_line(text, usize::MAX)
}

fn escape(text: &str) -> String {
    plain(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_add_neither_markup_nor_lines() {
        let name = "<b>\"A\"\n& B";
        let blocks = vec![
            Block::Paragraph(name.into()),
            Block::List(vec![name.into()]),
            Block::Steps(vec![("Check it.", Some(name.into()))]),
            Block::Link(name.into()),
        ];
        let document = Document { subject: name.into(), blocks };
        let html = document.html();
        assert!(!html.contains("<b>") && html.matches("&lt;b&gt;&quot;A&quot; &amp; B").count() == 6, "{html}");
        assert_eq!(document.text(), "NAME\n\n- NAME\n\n1. Check it.\n     NAME\n\nNAME\n".replace("NAME", "<b>\"A\" & B"));
    }
}
