//! The files of the web page.

/// The name and the content of each file.
pub const ASSETS: &[(&str, &str)] = &[("index.html", include_str!("assets/index.html"))];
