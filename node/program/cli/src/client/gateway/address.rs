//! The options that name a gateway, its token and its authority.

use crate::exit::ExitCode;
use crate::options::database::DatabaseArg;
use anyhow::{Context, Result, bail, ensure};
use beam_client::DatabaseName;
use beam_web::is_loopback;
use beam_wire::env::text::{decode, read_text};
use clap::builder::BoolishValueParser;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, FromArgMatches};
use reqwest::Certificate;
use std::path::{Path, PathBuf};
use url::Url;

/// The options that name a gateway, or that belong to one.
const OWN: [&str; 4] = ["url", "token", "token-file", "tls-ca"];

/// The options that name the nodes of a cluster.
const OF_NODES: [&str; 5] = ["topology", "certs", "client", "datacenter", "state"];

/// The endpoints below `/db/NAME` whose URL a user may paste, beside `/sparql`.
const FUSEKI_ENDPOINTS: [&str; 5] = ["query", "update", "data", "get", "upload"];

// The values are checked after clap, whose errors would repeat a password or a token.
#[derive(clap::Args)]
#[command(next_help_heading = "Through a gateway, instead of --topology and a certificate")]
pub struct GatewayArgs {
    /// The URL of a gateway, such as https://beam.example.org:7443. It may end with /db/NAME, which
    /// names a database
    #[arg(long, env = "BEAM_URL", hide_env_values = true, value_name = "URL")]
    url: Option<String>,
    /// The token; a public endpoint needs none. Other users of this machine can see an option, but
    /// not the variable
    #[arg(
        long,
        env = "BEAM_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        allow_hyphen_values = true
    )]
    token: Option<String>,
    /// A file with the token; it takes precedence over BEAM_TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Trust only the certificates in this PEM file, such as that of a private authority
    #[arg(long, env = "BEAM_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Send a token over http:// to another machine, where the network can read it
    #[arg(long, env = "BEAM_ALLOW_UNENCRYPTED", value_parser = BoolishValueParser::new())]
    allow_unencrypted: bool,
}

/// A gateway, and how the client and the gateway know each other.
pub struct GatewayAddress {
    /// The URL of the database. Its path ends with a slash.
    pub(super) url: Url,
    pub(super) token: Option<String>,
    /// The trusted certificate authorities; none for those of the system.
    pub(super) authorities: Option<Vec<Certificate>>,
}

impl GatewayArgs {
    pub fn allows_unencrypted(&self) -> bool {
        self.allow_unencrypted
    }

    /// The gateway to use; none if the command is to talk to the nodes. Options on the command line
    /// take precedence over variables. `need_nodes` are the options of the command that are refused
    /// with a gateway.
    pub fn address(self, given: &Given, need_nodes: &[&str]) -> Result<Option<GatewayAddress>> {
        let Given { options: given, database, .. } = given;
        let first_of =
            |options: &[&str]| given.iter().find(|option| options.contains(&option.as_str()));
        let is_url_given = first_of(&["url"]).is_some();
        let url = self
            .url
            .filter(|url| is_url_given || (!url.is_empty() && first_of(&OF_NODES).is_none()));
        let Some(url) = url else {
            return match (first_of(&OWN), first_of(&OF_NODES)) {
                (Some(own), Some(other)) => {
                    Err(usage(format!("--{own} is for a gateway, and --{other} is not: omit one")))
                }
                (Some(own), None) => {
                    Err(usage(format!("--{own} is for a gateway: add --url URL, or set BEAM_URL")))
                }
                (None, _) => Ok(None),
            };
        };

        let source = if is_url_given { "--url" } else { "BEAM_URL" };
        if let Some(option) = first_of(&OF_NODES).or(first_of(need_nodes)) {
            return Err(usage(format!(
                "--{option} does not work through a gateway, which {source} names: omit it, or \
                 reach the nodes with --topology and a certificate"
            )));
        }
        if self.token_file.is_some() && first_of(&["token"]).is_some() {
            return Err(usage("--token and --token-file both give a token: omit one".into()));
        }

        let url = base_url(&url).and_then(|url| database_url(url, database.as_ref()));
        let url = url.map_err(|why| usage(format!("{source}: {why}")))?;
        if let Some(name) = database_in(url.path()) {
            crate::options::database::note_database(name);
        }
        let token = token(self.token, self.token_file.as_deref())?;
        let authorities =
            self.tls_ca.as_deref().map(|file| authorities(file, "--tls-ca")).transpose()?;
        if token.is_some() && !self.allow_unencrypted {
            check_is_private(&url)?;
        }
        Ok(Some(GatewayAddress { url, token, authorities }))
    }
}

/// Refuses a URL on whose way others could read a secret.
pub fn check_is_private(url: &Url) -> Result<()> {
    if url.scheme() == "https" || is_loopback(url) {
        return Ok(());
    }
    Err(usage(format!(
        "the token or password would travel to {} without encryption: use https://, or add \
         --allow-unencrypted if you trust the network",
        url.origin().ascii_serialization()
    )))
}

/// What the user has told a command.
#[derive(Default)]
pub struct Given {
    /// The names of the options on the command line.
    options: Vec<String>,
    /// The database of `--database`, or of its variable.
    database: Option<DatabaseName>,
    /// The command reaches only nodes, and would use the database `default` there.
    uses_default_of_nodes: bool,
}

impl Given {
    /// Reads that from the command line.
    pub fn of(beam: &Command, all: &ArgMatches) -> Given {
        let Some((name, matches)) = all.subcommand() else { return Given::default() };
        let arguments = beam.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
        let is_given = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let is_known = |id: &str| matches.try_contains_id(id).is_ok();
        let given = arguments.filter(|argument| {
            is_known(argument.get_id().as_str()) && is_given(argument.get_id().as_str())
        });
        let options = given.filter_map(|argument| argument.get_long().map(str::to_owned)).collect();

        let database = is_known("database")
            .then(|| DatabaseArg::from_arg_matches(matches).expect("clap has parsed it"));
        Given {
            options,
            database: database.and_then(|database| database.given()),
            uses_default_of_nodes: uses_default_of_nodes(beam, all),
        }
    }

    /// Fails if the command would ignore the database that `BEAM_URL` names.
    pub fn check_database(&self) -> Result<()> {
        let url = std::env::var("BEAM_URL").ok().and_then(|text| base_url(&text).ok());
        match url.as_ref().and_then(|url| database_in(url.path())) {
            Some(name)
                if self.uses_default_of_nodes && name != DatabaseName::default().as_str() =>
            {
                Err(usage(format!(
                    "BEAM_URL names the database `{name}`, but this command does not use a \
                     gateway: name its database with --database"
                )))
            }
            _ => Ok(()),
        }
    }
}

fn uses_default_of_nodes(command: &Command, matches: &ArgMatches) -> bool {
    if let Some((name, below)) = matches.subcommand() {
        return command.find_subcommand(name).is_some_and(|own| uses_default_of_nodes(own, below));
    }
    let has_variable = |name: &str| {
        command.get_arguments().any(|argument| argument.get_env().is_some_and(|own| own == name))
    };
    has_variable("BEAM_DATABASE") && !has_variable("BEAM_URL") && !matches.contains_id("database")
}

fn usage(why: String) -> anyhow::Error {
    ExitCode::Usage.because(why)
}

/// The URL below which a gateway has its paths. Users also paste that of its SPARQL endpoint.
fn base_url(text: &str) -> Result<Url> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let mut url =
        url.context("write a URL with http:// or https://, such as https://beam.example.org:7443")?;
    ensure!(
        url.username().is_empty() && url.password().is_none(),
        "the URL must have no user or password: give the token in BEAM_TOKEN or --token-file"
    );
    ensure!(
        url.query().is_none(),
        "the URL must have no parameters: omit ? and all that follows it"
    );

    let path = url.path().trim_end_matches('/');
    let is_endpoint = |(above, last): &(&str, &str)| {
        *last == "sparql" || (FUSEKI_ENDPOINTS.contains(last) && database_in(above).is_some())
    };
    let path =
        format!("{}/", path.rsplit_once('/').filter(is_endpoint).map_or(path, |(above, _)| above));
    url.set_path(&path);
    url.set_fragment(None);
    Ok(url)
}

/// The name at the end of a path such as `/db/shop`.
fn database_in(path: &str) -> Option<&str> {
    let (above, name) = path.trim_end_matches('/').rsplit_once('/')?;
    above.ends_with("/db").then_some(name)
}

/// The URL of a database. The database `default` is served at the gateway's own URL.
fn database_url(base: Url, database: Option<&DatabaseName>) -> Result<Url> {
    let Some(name) = database else { return Ok(base) };
    match database_in(base.path()) {
        Some(own) if own != name.as_str() => {
            bail!(
                "the URL names the database `{own}`, and --database or BEAM_DATABASE names \
                 `{name}`: omit one"
            )
        }
        None if !name.is_default() => Ok(base.join(&format!("db/{name}/"))?),
        _ => Ok(base),
    }
}

/// No error names the file, because a user may have given the token in its place.
fn token(given: Option<String>, file: Option<&Path>) -> Result<Option<String>> {
    let text = match file {
        Some(file) => read_text(file).context("cannot read the file of --token-file")?,
        None => given.unwrap_or_default(),
    };
    match text.trim() {
        "" if file.is_some() => {
            bail!("the file of --token-file is empty: `beam token create NAME > FILE` writes one")
        }
        "" => Ok(None),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(Some(token.to_owned())),
        _ => bail!(
            "a token is one word of ASCII characters, as `beam token create` prints it: remove \
             all other text"
        ),
    }
}

/// The certificates in the PEM file that an option names.
pub fn authorities(file: &Path, option: &str) -> Result<Vec<Certificate>> {
    let name = file.display();
    let bytes = std::fs::read(file).with_context(|| format!("{option}: cannot read {name}"))?;
    let text = decode(&bytes).ok();
    let found = text.and_then(|text| Certificate::from_pem_bundle(text.as_bytes()).ok());
    found
        .filter(|found| !found.is_empty())
        .with_context(|| format!("{option}: {name} has no certificate in PEM format"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_the_endpoint_or_of_the_page_names_the_gateway() {
        for text in [
            "https://a.test/db",
            "https://a.test/db/",
            "https://a.test/db/sparql/",
            "https://a.test/db/#/query",
        ] {
            assert_eq!(base_url(text).unwrap().as_str(), "https://a.test/db/");
        }
        assert_eq!(base_url("http://sparql").unwrap().as_str(), "http://sparql/");
        for text in [
            "a.test:7080",
            "ftp://a.test",
            "https://me:secret@a.test",
            "https://a.test/?token=secret",
            "",
        ] {
            assert!(!base_url(text).unwrap_err().to_string().contains("secret"), "{text}");
        }
    }

    #[test]
    fn the_url_or_the_option_names_the_database() {
        let table = [
            ("/", Some("shop"), Some("/db/shop/")),
            ("/beam/sparql", Some("shop"), Some("/beam/db/shop/")),
            ("/", Some("default"), Some("/")),
            ("/db/shop", None, Some("/db/shop/")),
            ("/db/shop/query", Some("shop"), Some("/db/shop/")),
            ("/db/data", None, Some("/db/data/")),
            ("/db/shop/sparql", Some("default"), None),
        ];
        for (path, database, expected) in table {
            let database = database.map(|name| name.parse().unwrap());
            let url = database_url(
                base_url(&format!("https://a.test{path}")).unwrap(),
                database.as_ref(),
            );
            assert_eq!(url.as_ref().ok().map(Url::path), expected, "{path}");
        }
    }
}
