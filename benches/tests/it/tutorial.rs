//! Tests the manual: the tutorial's commands work, its examples have their outputs, and its links are valid.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::place::Place;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the lines of a page that are in shell code blocks if `of_shell` is set, or else those outside all code
/// blocks.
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

/// The tutorial's `cargo bench` takes minutes, so only `scripts/renew-docs` runs it.
#[test]
fn the_patches_of_the_tutorial_apply_and_its_gate_passes_without_them() {
    let page = std::fs::read_to_string(root().join("docs/start/tutorial.md")).unwrap();
    let place = Place::new();
    let mut gates = 0;
    let mut patches = 0;
    std::fs::create_dir(place.path().join("target")).unwrap();
    for line in lines(&page, true) {
        if let Some(arguments) = line.strip_prefix("cargo consensus-bench gate ") {
            // With cargo's variable, the gate would build this workspace.
            let mut gate = place.command(&format!("gate {arguments} --shard 1/50"));
            assert!(gate.env_remove("CARGO_MANIFEST_DIR").output().unwrap().status.success());
            gates += 1;
        } else if let Some(patch) = line.strip_prefix("git apply ").filter(|rest| !rest.starts_with('-')) {
            let applies = Command::new("git").current_dir(root()).args(["apply", "--check", patch]).status();
            assert!(applies.unwrap().success(), "{line}");
            patches += 1;
        }
    }
    assert_eq!((gates, patches), (1, 2));
    assert!(place.path().join("target/comment.md").exists());
}

#[test]
fn every_guide_begins_with_an_example_and_its_output() {
    let mut guides = texts(&root().join("docs/guides"));
    // These two are for look-up.
    guides.retain(|(path, _)| !path.ends_with("troubleshooting.md") && !path.ends_with("upgrading.md"));
    assert!(guides.len() >= 10, "{}", guides.len());
    for (path, page) in guides {
        let opening = page.split_once("<!--output:").map(|(opening, _)| opening);
        assert_eq!(opening.map(|opening| opening.matches("```sh").count()), Some(1), "{}", path.display());
    }
}

#[test]
fn no_marked_output_is_empty() {
    let mut pages = texts(&root().join("docs"));
    pages.push(("README.md".into(), std::fs::read_to_string(root().join("README.md")).unwrap()));
    for (path, page) in pages {
        assert!(!page.contains("-->\n<!--/output-->"), "{}: run scripts/renew-docs", path.display());
    }
}

/// Returns the text files in and below a folder, except for those in folders that tools generate.
fn texts(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    for path in paths.filter(|path| !path.is_symlink()) {
        if !path.is_dir() {
            found.extend(std::fs::read_to_string(&path).ok().map(|text| (path, text)));
        } else if ![".git", "target", "node_modules"].iter().any(|name| path.ends_with(name)) {
            found.extend(texts(&path));
        }
    }
    found
}

#[test]
fn every_link_of_a_page_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    let mut followed = 0;
    for (path, page) in texts(&root()).iter().filter(|(path, _)| path.extension() == Some("md".as_ref())) {
        let links = lines(page, false).flat_map(|line| line.split("](").skip(1));
        for link in
            links.filter_map(|rest| Some(rest.split_once(')')?.0)).filter(|link| !link.contains("://"))
        {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            if !target.exists() || !anchor.is_empty() && !has_heading(&target, anchor) {
                broken.push(format!("{}: {link}", path.display()));
            }
            followed += 1;
        }
    }
    assert_eq!(broken, [""; 0]);
    assert!(followed > 100, "{followed}");
}

/// Messages, templates and comments name pages by their path from the root of the repository.
#[test]
fn every_page_that_a_file_names_exists() {
    let is_of_path = |c: char| c.is_alphanumeric() || "/._-#".contains(c);
    let mut missing = Vec::new();
    let mut named = 0;
    for (path, text) in texts(&root()) {
        for page in text.split(|c| !is_of_path(c)).filter(|word| word.starts_with("docs/")) {
            let link = page.trim_end_matches('.');
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = root().join(file);
            if !file.exists() || !anchor.is_empty() && !has_heading(&file, anchor) {
                missing.push(format!("{}: {page}", path.display()));
            }
            named += 1;
        }
    }
    assert_eq!(missing, [""; 0]);
    assert!(named > 20, "{named}");
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let anchor_of = |heading: &str| {
        let kept = heading
            .trim_start_matches('#')
            .trim()
            .chars()
            .filter(|c| c.is_alphanumeric() || " _-".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    let page = std::fs::read_to_string(page).unwrap();
    lines(&page, false).any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}
