//! Links to pages of the manual.

use crate::{assert_none, files, product, root};
use std::fs;
use std::path::Path;

/// Whether a file exists, and has the heading that follows `#`.
fn leads_somewhere(from: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let path = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
    let anchor_of = |heading: &str| -> String {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    let has_heading =
        |text: String| text.lines().any(|line| line.starts_with('#') && anchor_of(line) == anchor);
    if anchor.is_empty() { path.exists() } else { fs::read_to_string(path).is_ok_and(has_heading) }
}

#[test]
fn pages_and_messages_link_to_pages_that_exist() {
    let top = ["README.md", "CHANGELOG.md"]
        .map(|name| (name.to_owned(), fs::read_to_string(root().join(name)).unwrap()));
    let mut broken = Vec::new();
    for (page, text) in files("docs", "md").into_iter().chain(top) {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let dead = links
            .filter(|link| !link.contains("://") && !leads_somewhere(&root().join(&page), link));
        broken.extend(dead.map(|link| format!("{page}: {link}")));
    }
    for (file, text) in product() {
        let words = text.split(|c: char| !c.is_alphanumeric() && !"/.#-".contains(c));
        let links = words.filter(|word| word.starts_with("docs/") && word.contains(".md"));
        let dead = links
            .filter(|link| !leads_somewhere(&root().join("README.md"), link.trim_end_matches('.')));
        broken.extend(dead.map(|link| format!("{file}: {link}")));
    }
    assert_none("links lead to pages and headings", broken);
}
