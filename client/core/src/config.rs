//! The configuration of a client: topology, certificate and datacenter, from files, environment
//! variables and command line options.
//!
//! The `beam` command line uses the same code, and so has the same defaults.

use crate::client::lock;
use crate::client::{Client, ClientOptions, DEFAULT_TIMEOUT};
use crate::error::{ClientError, ConfigError};
use beam_certs::CredentialFiles;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::quic::Tls;
use beam_wire::topology::{LiveTopology, Topology, TopologyFile};
use futures::stream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A setting of [`ClientBuilder`].
struct Setting {
    option: &'static str,
    variable: &'static str,
}

const TOPOLOGY: Setting = Setting { option: "--topology", variable: "BEAM_TOPOLOGY" };
const CERTS: Setting = Setting { option: "--certs", variable: "BEAM_CERTS" };
const CLIENT: Setting = Setting { option: "--client", variable: "BEAM_CLIENT" };
const DATACENTER: Setting = Setting { option: "--datacenter", variable: "BEAM_DATACENTER" };
/// Not an option of [`ClientBuilder::args`], because programs may have their own `--state`.
const STATE_VARIABLE: &str = "BEAM_STATE";

const DEFAULT_TOPOLOGY: &str = "topology.toml";
/// Where `beam serve` and `beam dev` keep certificates, and where `beam cert` writes them.
const DEFAULT_CERTS: [&str; 2] = ["beam-data/certs", "certs"];
const DEFAULT_CLIENT: &str = "admin";

/// Configures and opens a [`Client`]. What is not set comes from an environment variable, and else
/// has a default:
///
/// | setting | variable | default |
/// | --- | --- | --- |
/// | [`topology`](ClientBuilder::topology) | `BEAM_TOPOLOGY` | `topology.toml` |
/// | [`certs`](ClientBuilder::certs) | `BEAM_CERTS` | `beam-data/certs` or `certs`, beside the topology or in the current directory |
/// | [`client`](ClientBuilder::client) | `BEAM_CLIENT` | `admin` |
/// | [`state`](ClientBuilder::state) | `BEAM_STATE` | the directory of the certificates |
/// | [`datacenter`](ClientBuilder::datacenter) | `BEAM_DATACENTER` | the first one in the topology |
/// | [`timeout`](ClientBuilder::timeout) | | 30 s |
///
/// ```no_run
/// use beam_client::Client;
/// use std::time::Duration;
///
/// # async fn example() -> Result<(), beam_client::ClientError> {
/// let client = Client::builder()
///     .client("writer")
///     .datacenter("va")
///     .timeout(Duration::from_secs(5))
///     .open()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct ClientBuilder {
    topology: Option<PathBuf>,
    certs: Option<PathBuf>,
    client: Option<String>,
    state: Option<PathBuf>,
    datacenter: Option<String>,
    timeout: Option<Duration>,
}

impl Client {
    /// Opens a client for the cluster of a `topology.toml`. Certificate and datacenter come from
    /// environment variables, or have the defaults of [`ClientBuilder`].
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), beam_client::ClientError> {
    /// let client = beam_client::Client::open("topology.toml").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`ClientBuilder::open`].
    pub async fn open(topology: impl AsRef<Path>) -> Result<Client, ClientError> {
        Client::builder().topology(topology.as_ref()).open().await
    }

    /// Configures a client.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }
}

impl ClientBuilder {
    /// The path of the cluster's `topology.toml`.
    pub fn topology(mut self, file: impl Into<PathBuf>) -> ClientBuilder {
        self.topology = Some(file.into());
        self
    }

    /// The directory with `ca.pem` and the client's certificate and key.
    pub fn certs(mut self, directory: impl Into<PathBuf>) -> ClientBuilder {
        self.certs = Some(directory.into());
        self
    }

    /// The name of the client. Its certificate is `NAME.pem`, and its key `NAME.key`.
    pub fn client(mut self, name: impl Into<String>) -> ClientBuilder {
        self.client = Some(name.into());
        self
    }

    /// A writable directory, in which the client keeps the certificate that
    /// `beam cert renew --publish` has renewed for it.
    pub fn state(mut self, directory: impl Into<PathBuf>) -> ClientBuilder {
        self.state = Some(directory.into());
        self
    }

    /// The preferred datacenter. Api nodes of the others are used if those of this one fail.
    pub fn datacenter(mut self, name: impl Into<String>) -> ClientBuilder {
        self.datacenter = Some(name.into());
        self
    }

    /// The timeout of a call, including all retries.
    pub fn timeout(mut self, timeout: Duration) -> ClientBuilder {
        self.timeout = Some(timeout);
        self
    }

    /// Reads the options `--topology FILE`, `--certs DIR`, `--client NAME` and `--datacenter NAME`
    /// from a command line, as the `beam` command does: for small programs. Other arguments are
    /// ignored.
    ///
    /// # Errors
    /// [`ConfigError::MissingValue`] if an option has no value.
    pub fn args(
        mut self,
        args: impl IntoIterator<Item = String>,
    ) -> Result<ClientBuilder, ConfigError> {
        let mut args = args.into_iter();
        while let Some(arg) = args.next() {
            let (option, value) = match arg.split_once('=') {
                Some((option, value)) => (option, Some(value.to_owned())),
                None => (arg.as_str(), None),
            };
            if [TOPOLOGY, CERTS, CLIENT, DATACENTER].iter().all(|setting| setting.option != option)
            {
                continue;
            }
            let value = value
                .or_else(|| args.next())
                .ok_or_else(|| ConfigError::MissingValue(option.to_owned()))?;
            self = match option {
                option if option == TOPOLOGY.option => self.topology(value),
                option if option == CERTS.option => self.certs(value),
                option if option == CLIENT.option => self.client(value),
                _ => self.datacenter(value),
            };
        }
        Ok(self)
    }

    /// Reads the configuration, without connecting: for programs that need the topology, or several
    /// clients.
    ///
    /// # Errors
    /// If a file is missing or invalid, or the datacenter unknown.
    pub fn load(&self) -> Result<ClientConfig, ConfigError> {
        let settings = self.with_environment();
        let files = settings.certificate();
        let topology =
            read_topology(&settings.topology.unwrap_or_else(|| DEFAULT_TOPOLOGY.into()))?;
        let datacenter =
            settings.datacenter.map(|name| known_datacenter(&topology, &name)).transpose()?;
        let env = Env::real(resolver(&topology)?);
        let tls = files.load(&env).and_then(|credentials| credentials.tls(&env))?;
        let options = ClientOptions::of(&topology, tls.clone())
            .timeout(settings.timeout.unwrap_or(DEFAULT_TIMEOUT));
        let options = datacenter.iter().fold(options, ClientOptions::prefer);
        Ok(ClientConfig { topology, env, tls, options })
    }

    /// Reads the configuration, and opens the client. It uses a renewed certificate and a changed
    /// topology file without a restart.
    ///
    /// # Errors
    /// [`ClientError::Config`] if the configuration is missing or invalid; otherwise as
    /// [`Client::connect`].
    pub async fn open(&self) -> Result<Client, ClientError> {
        let config = self.load()?;
        let client = Client::connect(config.env, config.options).await?;
        let settings = self.with_environment();
        client.keep_renewed(settings.certificate())?;

        let topology = LiveTopology::new(config.topology);
        client.follow_topology(&topology);
        let path = settings.topology.unwrap_or_else(|| DEFAULT_TOPOLOGY.into());
        // The program may change its directory.
        let path = std::path::absolute(&path).unwrap_or(path);
        let following = TopologyFile { path, topology, own: Vec::new() }
            .follow(client.env().clone(), stream::empty());
        *lock(&client.inner().topology_file) =
            Some(client.env().tasks().serve("client.topology", following));
        Ok(client)
    }

    fn with_environment(&self) -> ClientBuilder {
        self.with_variables(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    /// The files of the certificate.
    fn certificate(&self) -> CredentialFiles {
        let topology = self.topology.as_deref().unwrap_or(Path::new(DEFAULT_TOPOLOGY));
        let directory = self.certs.clone().unwrap_or_else(|| default_certs(topology));
        CredentialFiles::new(
            directory,
            self.client.as_deref().unwrap_or(DEFAULT_CLIENT),
            self.state.clone(),
        )
    }

    /// Adds the environment variables for what is not set.
    fn with_variables(&self, variable: impl Fn(&str) -> Option<String>) -> ClientBuilder {
        let ClientBuilder { topology, certs, client, state, datacenter, timeout } = self.clone();
        ClientBuilder {
            topology: topology.or_else(|| variable(TOPOLOGY.variable).map(PathBuf::from)),
            certs: certs.or_else(|| variable(CERTS.variable).map(PathBuf::from)),
            client: client.or_else(|| variable(CLIENT.variable)),
            state: state.or_else(|| variable(STATE_VARIABLE).map(PathBuf::from)),
            datacenter: datacenter.or_else(|| variable(DATACENTER.variable)),
            timeout,
        }
    }
}

/// A complete configuration, from [`ClientBuilder::load`].
///
/// ```no_run
/// use beam_client::Client;
///
/// # async fn example() -> Result<(), beam_client::ClientError> {
/// let config = Client::builder().load()?;
/// for datacenter in &config.topology.datacenters {
///     let client =
///         Client::connect(config.env.clone(), config.options.clone().prefer(datacenter)).await?;
///     println!("{datacenter}: {}", client.api_load().await?.0);
/// }
/// # Ok(())
/// # }
/// ```
#[non_exhaustive]
pub struct ClientConfig {
    /// The topology of the cluster.
    pub topology: Topology,
    /// The clock, sockets and DNS resolver: that of the topology's DNS servers, or of the operating
    /// system.
    pub env: Env,
    /// The certificate of the client, and the trusted roots.
    pub tls: Tls,
    /// The options for [`Client::connect`].
    pub options: ClientOptions,
}

/// Reads a `topology.toml`.
///
/// # Errors
/// [`ConfigError::Topology`] if the file cannot be read or is invalid.
pub fn read_topology(file: &Path) -> Result<Topology, ConfigError> {
    Ok(Topology::load(file)?)
}

/// The directory of a client's certificate if none is set: `beam-data/certs` or `certs`, beside the
/// topology file or in the current directory.
pub fn default_certs(topology: &Path) -> PathBuf {
    beam_certs::directory_for(topology, &DEFAULT_CERTS)
}

/// The DNS resolver for a cluster: the DNS servers of its topology, or those of the operating
/// system if it has none. Until they name nodes, those of the topology are used.
///
/// # Errors
/// [`ConfigError::Resolver`] if the resolver cannot be configured.
pub fn resolver(topology: &Topology) -> Result<Arc<Resolver>, ConfigError> {
    let servers = &topology.dns.servers;
    let resolver = if servers.is_empty() { Resolver::system() } else { Resolver::new(servers) };
    Ok(Arc::new(resolver?.with_topology(topology)))
}

fn known_datacenter(topology: &Topology, name: &str) -> Result<Name, ConfigError> {
    let known = &topology.datacenters;
    known.iter().find(|datacenter| datacenter.as_str() == name).cloned().ok_or_else(|| {
        let known: Vec<&str> = known.iter().map(Name::as_str).collect();
        ConfigError::UnknownDatacenter { name: name.to_owned(), known: known.join(", ") }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_certs::{Authority, days};
    use beam_wire::{ClientRole, Identity};

    const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../topology.toml");

    /// A directory with the certificate of the client `admin`.
    fn certs() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
        let name = |text| Name::new(text).unwrap();
        let authority = Authority::create(&env, &name("beam"), days(2)).unwrap();
        let admin = Identity::client(name("beam"), name("admin"), ClientRole::Admin);
        authority.issue(&env, &admin, days(1)).unwrap().save(dir.path()).unwrap();
        dir
    }

    fn error(builder: ClientBuilder) -> String {
        builder.load().err().expect("the configuration is invalid").to_string()
    }

    #[test]
    fn explicit_settings_take_precedence_over_variables() {
        let variable = |name: &str| Some(format!("value of {name}"));
        let from_variables = Client::builder().with_variables(variable);
        assert_eq!(from_variables.topology, Some("value of BEAM_TOPOLOGY".into()));
        assert_eq!(from_variables.certs, Some("value of BEAM_CERTS".into()));
        assert_eq!(from_variables.client.as_deref(), Some("value of BEAM_CLIENT"));
        assert_eq!(from_variables.datacenter.as_deref(), Some("value of BEAM_DATACENTER"));
        let explicit = Client::builder()
            .topology("t")
            .certs("c")
            .client("me")
            .datacenter("va")
            .with_variables(variable);
        assert_eq!((explicit.topology, explicit.certs), (Some("t".into()), Some("c".into())));
        assert_eq!(
            (explicit.client.as_deref(), explicit.datacenter.as_deref()),
            (Some("me"), Some("va"))
        );
    }

    #[test]
    fn command_line_options_are_read_and_others_ignored() {
        let args = |text: &str| Client::builder().args(text.split(' ').map(str::to_owned));
        let read =
            args("program --verbose --topology t.toml file --client=me --datacenter va").unwrap();
        assert_eq!((read.topology, read.certs), (Some("t.toml".into()), None));
        assert_eq!((read.client.as_deref(), read.datacenter.as_deref()), (Some("me"), Some("va")));
        assert_eq!(
            args("program --certs").unwrap_err().to_string(),
            "the option --certs needs a value"
        );
    }

    #[tokio::test]
    async fn the_defaults_are_those_of_the_command_line() {
        let certs = certs();
        let config = Client::builder().topology(EXAMPLE).certs(certs.path()).load().unwrap();
        assert_eq!(config.tls.identity.to_string(), "spiffe://beam/client/admin/role/admin");
        assert_eq!(config.options.datacenters, config.topology.datacenters);
        let preferred = Client::builder()
            .topology(EXAMPLE)
            .certs(certs.path())
            .datacenter("ie")
            .load()
            .unwrap();
        let names: Vec<&str> = preferred.options.datacenters.iter().map(Name::as_str).collect();
        assert_eq!(names, ["ie", "va", "or"]);
    }

    #[tokio::test]
    async fn errors_say_what_to_do() {
        let certs = certs();
        let missing = error(Client::builder().topology("/nowhere/topology.toml"));
        assert!(
            missing.starts_with("cannot read the topology /nowhere/topology.toml: "),
            "{missing}"
        );
        assert!(
            missing
                .ends_with("; set --topology or BEAM_TOPOLOGY to the topology.toml of the cluster"),
            "{missing}"
        );
        let example = || Client::builder().topology(EXAMPLE).certs(certs.path());
        let missing = error(example().client("nobody"));
        assert!(
            missing.contains("nobody.pem does not exist; create it with `beam cert client nobody`"),
            "{missing}"
        );
        assert!(missing.contains("BEAM_CERTS") && missing.contains("BEAM_CLIENT"), "{missing}");
        assert_eq!(
            error(example().datacenter("vs")),
            "unknown datacenter \"vs\": the topology has va, or, ie; set --datacenter or \
             BEAM_DATACENTER to one of them"
        );
    }
}
