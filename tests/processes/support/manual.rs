//! Runs the commands of the manual as written.

use std::{fs, path::PathBuf};

use super::{
    Fleet,
    pages::{commands, fences, sections},
    shell::Shell,
};

/// The manual, as the administrator of a demo follows it in a shell.
pub struct Manual {
    pub shell: Shell,
    folder: PathBuf,
    /// What a reader replaces in commands and files, because names, versions and addresses differ.
    replacements: &'static [(&'static str, &'static str)],
    /// The commands so far, with their output.
    outputs: Vec<(String, String)>,
}

impl Manual {
    /// Logs in to a cluster, and runs the commands in its folder.
    pub fn of(fleet: &Fleet, replacements: &'static [(&'static str, &'static str)]) -> Self {
        let (shell, folder) = (Shell::in_folder(fleet.folder()), fleet.folder().to_owned());
        if folder.join("demo").exists() {
            shell.output_of("bursar login --credentials-file demo/credentials.json");
        } else {
            shell.output_of(&format!("bursar login --url {} --token-file token", fleet.node(1).api));
        }
        Self { shell, folder, replacements, outputs: Vec::new() }
    }

    /// Runs the commands of a page, and saves its files: their names follow the language of the code block.
    pub fn run_page(&mut self, page: &str) {
        for (info, block) in fences(page) {
            match info.split_once(' ').unwrap_or((&info, "")) {
                ("text", "") => {}
                ("sh", "") => commands(&block).for_each(|line| self.run(line)),
                ("json" | "toml", name) if !name.is_empty() => {
                    fs::write(self.folder.join(name), self.adapt(&block)).expect("the file is written");
                }
                _ => panic!("only commands, text and files with a name are supported:\n```{info}\n{block}"),
            }
        }
    }

    /// Runs the commands of a section, without its subsections.
    pub fn run_section(&mut self, page: &str, heading: &str) {
        let section = sections(page).into_iter().find(|(found, _)| *found == heading);
        let (_, text) = section.unwrap_or_else(|| panic!("the page has no section “{heading}”"));
        self.run_page(&text);
    }

    /// The outputs of the commands that begin with `command`.
    pub fn outputs_of(&self, command: &str) -> Vec<&str> {
        self.outputs.iter().filter(|(line, _)| line.starts_with(command)).map(|(_, output)| output.as_str()).collect()
    }

    fn run(&mut self, line: &str) {
        let line = self.adapt(line);
        println!("$ {line}");
        let output = self.shell.output_of(&line);
        println!("{output}");
        self.outputs.push((line, output));
    }

    fn adapt(&self, text: &str) -> String {
        self.replacements.iter().fold(text.to_owned(), |text, (written, used)| text.replace(written, used))
    }
}
