//! The manual as a new user meets it: the tutorial's commands work, and links lead somewhere.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::place::Place;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The lines of a page that are in blocks of shell commands, or those that are in no block.
fn lines(page: &str, of_shell: bool) -> impl Iterator<Item = &str> {
    let mut block = None;
    page.lines().filter(move |line| match line.strip_prefix("```") {
        Some(language) => {
            block = block.xor(Some(language));
            false
        }
        None => block == of_shell.then_some("sh"),
    })
}

#[test]
fn the_commands_of_the_tutorial_work() {
    let page = std::fs::read_to_string(root().join("docs/start/tutorial.md")).unwrap();
    let (place, mut ran) = (Place::new(), 0);
    for line in lines(&page, true) {
        if let Some(arguments) = line.strip_prefix("cargo consensus-bench ") {
            match arguments.starts_with("profile") {
                true => place.profiles(arguments),
                false => drop(place.says(arguments)),
            }
            ran += 1;
        } else if let Some(patch) = line.strip_prefix("git apply ").filter(|rest| !rest.starts_with('-')) {
            let applies = Command::new("git").current_dir(root()).args(["apply", "--check", patch]).status();
            assert!(applies.unwrap().success(), "{line}");
        }
    }
    assert!(ran >= 6, "{ran}");
}

#[test]
fn every_link_of_the_manual_leads_to_a_file_and_a_heading() {
    let in_folder =
        |folder| std::fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().path());
    let readmes = in_folder("protocols").map(|package| package.join("README.md"));
    let all = in_folder(".").chain(in_folder("docs/start")).chain(in_folder("docs/guides")).chain(readmes);
    let mut broken = Vec::new();
    for path in all.filter(|path| path.is_file() && path.extension().is_some_and(|ending| ending == "md")) {
        let page = std::fs::read_to_string(&path).unwrap();
        let links = lines(&page, false).flat_map(|line| line.split("](").skip(1));
        for link in
            links.filter_map(|rest| Some(rest.split_once(')')?.0)).filter(|link| !link.contains("://"))
        {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            if !target.exists() || !anchor.is_empty() && !has_heading(&target, anchor) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let anchor_of = |heading: &str| {
        let kept = heading
            .trim_start_matches('#')
            .trim()
            .chars()
            .filter(|c| c.is_alphanumeric() || " _-".contains(*c));
        String::from_iter(kept).to_lowercase().replace(' ', "-")
    };
    let page = std::fs::read_to_string(page).unwrap();
    lines(&page, false).any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}
