//! Lists the certificates in a directory, and checks whether they are usable.

use crate::authority::cluster_of_root;
use crate::certificate::{Certificate, Issuer};
use crate::error::utc;
use crate::files::{self, CA_PEM};
use crate::layout::{self, Layout};
use crate::source::renewals_file;
use crate::verify::Verifier;
use crate::{CertError, Credentials, Renewals, Revocations, serial};
use beam_wire::database::Principal;
use beam_wire::env::Env;
use beam_wire::{Identity, Name};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// A certificate, and whether it is usable.
#[derive(Debug)]
pub struct CertificateReport {
    /// The file of the certificate, relative to the directory. For a renewal in a state directory,
    /// this is the whole path.
    pub file: String,
    /// The SPIFFE URI of its identity; for Beam's certificate authority, that of the cluster.
    /// Without a URI, its subject.
    pub names: String,
    /// The holder of the certificate, with its databases; none for an authority, or if the URI is
    /// invalid.
    pub principal: Option<Principal>,
    /// Whether it is the root or an intermediate certificate of a certificate authority.
    pub is_authority: bool,
    /// Who has signed it.
    pub issuer: Issuer,
    /// The serial number of the certificate, in hexadecimal digits.
    pub serial: String,
    /// The start of its validity, in Unix time.
    pub not_before: Duration,
    /// The end of its validity, in Unix time.
    pub not_after: Duration,
    /// Whether it is currently usable, with its key and the root certificates in `ca.pem`.
    pub usable: Result<(), CertError>,
    /// The certificate, in DER.
    pub der: Vec<u8>,
}

impl CertificateReport {
    /// The start and end of its validity, formatted.
    pub fn valid(&self) -> (String, String) {
        (utc(self.not_before), utc(self.not_after))
    }

    /// Whether [`Authority::renew`](crate::Authority::renew) has made it.
    pub fn is_renewal(&self) -> bool {
        self.issuer == Issuer::Beam && serial::first_issued(&self.serial).is_some()
    }

    fn new(
        file: &str,
        der: &CertificateDer<'_>,
        usable: Result<(), CertError>,
    ) -> Result<Self, CertError> {
        let read = Certificate::read(der, file)?;
        Ok(CertificateReport {
            file: file.to_owned(),
            principal: read.principal(file).ok(),
            names: if read.uris.is_empty() { read.subject } else { read.uris.join(" ") },
            is_authority: false,
            issuer: read.issuer,
            serial: read.serial,
            not_before: read.not_before,
            not_after: read.not_after,
            usable,
            der: der.to_vec(),
        })
    }

    fn of_authority(env: &Env, file: &str, der: &CertificateDer<'_>) -> Result<Self, CertError> {
        let usable = authority(env, &Certificate::read(der, file)?, file);
        Ok(CertificateReport { is_authority: true, ..CertificateReport::new(file, der, usable)? })
    }
}

/// Inspects all certificates of a directory: the roots first, then `*.pem` by name, then the files
/// of Secrets.
///
/// # Errors
/// If the directory cannot be read, or a file is not a certificate.
pub fn inspect(env: &Env, dir: &Path) -> Result<Vec<CertificateReport>, CertError> {
    inspect_renewed(env, dir, None)
}

/// As [`inspect`]. A certificate whose owner uses a renewal from the directory `state` is replaced
/// by that.
///
/// # Errors
/// As [`inspect`].
pub fn inspect_renewed(
    env: &Env,
    dir: &Path,
    state: Option<&Path>,
) -> Result<Vec<CertificateReport>, CertError> {
    let mut layouts: Vec<Layout> =
        pem_names(dir)?.iter().map(|name| Layout::of_beam(name)).collect();
    let secrets = layout::secrets(dir);
    layouts.extend(secrets.iter().map(|folder| Layout::of_secret(folder)));

    // A directory may have nothing but roots.
    let of_nobody = Layout::of_beam("");
    let root_files =
        BTreeSet::from_iter(layouts.iter().chain([&of_nobody]).map(|layout| layout.root_file(dir)));
    let mut found = Vec::new();
    for file in root_files.iter().filter(|file| layout::has_content(&dir.join(file))) {
        for root in files::read_certificates(&dir.join(file), "`beam cert ca`")? {
            found.push(CertificateReport::of_authority(env, file, &root)?);
        }
    }

    for layout in &layouts {
        let chain = files::read_certificates(&dir.join(&layout.certificate), "`beam cert`")?;
        found.push(leaf(env, dir, state, layout, &chain)?);
        for intermediate in &chain[1..] {
            found.push(CertificateReport::of_authority(env, &layout.certificate, intermediate)?);
        }
    }
    Ok(found)
}

/// The names of the files `NAME.pem`, except `ca.pem`, in order.
fn pem_names(dir: &Path) -> Result<Vec<String>, CertError> {
    let unreadable = |source| CertError::Unreadable { path: dir.into(), source };
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(unreadable)? {
        let file = entry.map_err(unreadable)?.file_name();
        let name =
            file.to_str().filter(|file| *file != CA_PEM).and_then(|file| file.strip_suffix(".pem"));
        names.extend(name.map(str::to_owned));
    }
    names.sort();
    Ok(names)
}

/// The identity in `NAME.pem` of a directory; none if there is no such file.
///
/// # Errors
/// If the file cannot be read, or is not a certificate of a node or client.
pub fn identity_in(dir: &Path, name: &Name) -> Result<Option<Identity>, CertError> {
    Ok(principal_in(dir, name)?.map(|principal| principal.identity))
}

/// As [`identity_in`], with the databases.
///
/// # Errors
/// As [`identity_in`].
pub fn principal_in(dir: &Path, name: &Name) -> Result<Option<Principal>, CertError> {
    let path = dir.join(format!("{name}.pem"));
    match files::read_certificates(&path, "`beam cert`") {
        Ok(found) => {
            let file = path.display().to_string();
            Certificate::read(&found[0], &file)?.principal(&file).map(Some)
        }
        Err(CertError::Missing { .. }) => Ok(None),
        Err(e) => Err(e),
    }
}

fn authority(env: &Env, root: &Certificate, file: &str) -> Result<(), CertError> {
    let name = match root.issuer {
        Issuer::Beam => cluster_of_root(root, file)?.to_string(),
        Issuer::Outside => root.subject.clone(),
    };
    match env.unix_time() > root.not_after {
        true => Err(CertError::Expired {
            who: format!("the certificate authority of {name}"),
            since: root.not_after,
        }),
        false => Ok(()),
    }
}

fn leaf(
    env: &Env,
    dir: &Path,
    state: Option<&Path>,
    layout: &Layout,
    chain: &[CertificateDer<'static>],
) -> Result<CertificateReport, CertError> {
    let of_file = |usable| CertificateReport::new(&layout.certificate, &chain[0], usable);
    let copied = match Credentials::read(dir, layout, "`beam cert`") {
        Ok(credentials) => credentials,
        // Without the key, only the certificate is checked: some directories collect certificates
        // of other machines.
        Err(CertError::Missing { path, .. }) if path == dir.join(&layout.key) => {
            return of_file(check_without_key(env, dir, layout, chain));
        }
        Err(error) => return of_file(Err(error)),
    };

    if let Some(state) = state {
        let name =
            layout.certificate.strip_suffix(".pem").unwrap_or(copied.identity().name().as_str());
        let stored = renewals_file(state, name);
        let used = copied.clone().renewed(env, &Renewals::load(&stored)?);
        if used.certificate() != copied.certificate() {
            return CertificateReport::new(
                &stored.display().to_string(),
                used.certificate(),
                used.tls(env).map(drop),
            );
        }
    }
    of_file(copied.tls(env).map(drop))
}

fn check_without_key(
    env: &Env,
    dir: &Path,
    layout: &Layout,
    chain: &[CertificateDer<'_>],
) -> Result<(), CertError> {
    let file = &layout.certificate;
    let cluster = Certificate::read(&chain[0], file)?.identity(file)?.cluster().clone();
    let verifier =
        Verifier::new(&layout.roots(dir)?, cluster, &Revocations::load(dir)?, &env.crypto())?;
    verifier.check_own(&chain[0], &chain[1..], env.unix_time()).map(drop)
}
