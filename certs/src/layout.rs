//! Finds the files of a node or client in a directory.
//!
//! They have Beam's names, or those of a Kubernetes Secret that cert-manager has filled. The first
//! layout that exists is used:
//!
//! ```text
//! NAME.pem        NAME.key        ca.pem (or ca.crt)
//! NAME/tls.crt    NAME/tls.key    ca.pem (or NAME/ca.crt)
//! tls.crt         tls.key         ca.pem (or ca.crt)         if the identity in tls.crt has that name
//! ```

use crate::CertError;
use crate::certificate::Certificate;
use crate::files::{self, CA_PEM};
use rustls::pki_types::CertificateDer;
use std::path::Path;

pub(crate) const TLS_CRT: &str = "tls.crt";
pub(crate) const CA_CRT: &str = "ca.crt";

/// The files of one node or client, relative to the directory.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) certificate: String,
    pub(crate) key: String,
    /// The roots that come with the certificate.
    bundled_roots: Option<String>,
}

impl Layout {
    /// The files of `name`.
    pub(crate) fn find(dir: &Path, name: &str) -> Result<Layout, CertError> {
        let own = Layout::of_beam(name);
        // A file that cannot be accessed counts as present, so that reading it reports the reason.
        let is_present =
            |layout: &Layout| dir.join(&layout.certificate).try_exists().unwrap_or(true);
        if is_present(&own) {
            return Ok(own);
        }
        let below = Layout::of_secret(&format!("{name}/"));
        if dir.join(name).is_dir() && is_present(&below) {
            return Ok(below);
        }
        let direct = Layout::of_secret("");
        if !is_present(&direct) {
            return Ok(own);
        }

        let path = dir.join(TLS_CRT);
        let what = path.display().to_string();
        let identity = Certificate::read(&files::read_certificates(&path, &make(name))?[0], &what)?
            .identity(&what)?;
        if identity.name().as_str() != name {
            let make = format!(
                "{}. {what} is the certificate of {}, not of {name}",
                make(name),
                identity.name()
            );
            return Err(CertError::Missing { path: dir.join(own.certificate), make });
        }
        Ok(direct)
    }

    pub(crate) fn of_beam(name: &str) -> Layout {
        Layout {
            certificate: format!("{name}.pem"),
            key: format!("{name}.key"),
            bundled_roots: None,
        }
    }

    /// `folder` is empty, or ends with a slash.
    pub(crate) fn of_secret(folder: &str) -> Layout {
        Layout {
            certificate: format!("{folder}{TLS_CRT}"),
            key: format!("{folder}tls.key"),
            bundled_roots: Some(format!("{folder}{CA_CRT}")),
        }
    }

    /// The file with its trusted roots. The operator names them in `ca.pem`, and then that of a
    /// Secret does not count: it may have a root that serves others, too. So an empty `ca.pem`
    /// trusts nobody.
    pub(crate) fn root_file(&self, dir: &Path) -> &str {
        if dir.join(CA_PEM).try_exists().unwrap_or(true) {
            return CA_PEM;
        }
        let bundled = self.bundled_roots.as_deref();
        let filled = bundled.into_iter().chain([CA_CRT]).find(|file| has_content(&dir.join(file)));
        filled.or(bundled).unwrap_or(CA_PEM)
    }

    /// Reads its trusted roots.
    pub(crate) fn roots(&self, dir: &Path) -> Result<Vec<CertificateDer<'static>>, CertError> {
        let file = self.root_file(dir);
        let make =
            if file == CA_PEM { "`beam cert ca`" } else { "the root certificate of the issuer" };
        files::read_certificates(&dir.join(file), make)
    }
}

/// The commands that create the files of `name`, for errors.
pub(crate) fn make(name: &str) -> String {
    format!("`beam cert client {name}`, or `beam cert node {name}` for a node")
}

/// Some issuers of cert-manager leave `ca.crt` empty.
pub(crate) fn has_content(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.len() > 0)
}

/// The folders of the Secrets in a directory, as [`Layout::of_secret`] takes them, in order.
pub(crate) fn secrets(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    // Kubernetes keeps the real files in `..data`, and links to them.
    let folders = names.filter(|name| !name.starts_with('.')).map(|name| format!("{name}/"));
    let mut found: Vec<String> = folders.chain([String::new()]).collect();
    found.retain(|folder| dir.join(folder).join(TLS_CRT).exists());
    found.sort();
    found
}
