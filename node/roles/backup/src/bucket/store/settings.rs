//! The credentials and options of a cloud's store: environment variables, and the files that those
//! name.

use super::{Credentials, Provider};
use std::collections::BTreeMap;
use std::str::FromStr;
use std::{fs, io};

/// This variable names a file with more variables, which take precedence.
pub const FILE_VARIABLE: &str = "BEAM_CREDENTIALS_FILE";

const AWS_CREDENTIALS: [&str; 3] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
/// The variables that name the endpoint of S3. The first one that is set counts.
pub const AWS_ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
const GOOGLE_FILES: [&str; 2] = ["GOOGLE_SERVICE_ACCOUNT", "GOOGLE_APPLICATION_CREDENTIALS"];

/// Values by their names.
pub type Variables = BTreeMap<String, String>;

/// All that a client is made from. It has secrets, so it cannot be printed.
#[derive(PartialEq, Eq)]
pub struct Settings {
    variables: Variables,
    /// The content of the files that the library reads by itself. A change in them needs a new
    /// client, too.
    key_files: Vec<String>,
    /// The file in which the credentials can be renewed.
    pub file: Option<String>,
}

/// The variables of this process that have a value.
pub fn environment() -> Variables {
    let all = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    all.filter(|(_, value)| !value.is_empty()).collect()
}

/// Whether the library takes a text for true.
pub fn is_true(text: &str) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

impl Settings {
    /// Adds to an environment what its files say now.
    pub fn read(
        provider: Provider,
        credentials: Credentials,
        environment: &Variables,
    ) -> Result<Settings, String> {
        let mut settings =
            Settings { variables: environment.clone(), key_files: Vec::new(), file: None };
        if let Some(path) = environment.get(FILE_VARIABLE) {
            settings.add(variables_in(path)?, path);
        }

        if provider == Provider::Google {
            for path in GOOGLE_FILES.iter().filter_map(|name| settings.variables.get(*name)) {
                // The library reports a file that it needs and cannot read.
                settings.key_files.extend(fs::read_to_string(path).ok());
            }
        }

        if credentials == Credentials::Environment {
            if provider == Provider::S3 && settings.get("AWS_ACCESS_KEY_ID").is_none() {
                settings.add_profile()?;
            }
            settings.require_credentials(provider)?;
        }
        Ok(settings)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    /// The variables with a prefix that are options of the library.
    pub fn options<K: FromStr>(&self, prefix: &str) -> Vec<(K, &str)> {
        let variables = self.variables.iter().filter(|(name, _)| name.starts_with(prefix));
        variables
            .filter_map(|(name, value)| {
                Some((name.to_ascii_lowercase().parse().ok()?, value.as_str()))
            })
            .collect()
    }

    fn add(&mut self, variables: Variables, path: &str) {
        // A session token belongs to its key.
        if variables.contains_key("AWS_ACCESS_KEY_ID") {
            self.variables.retain(|name, _| !AWS_CREDENTIALS.contains(&name.as_str()));
        }
        self.variables.extend(variables);
        self.file = Some(path.to_owned());
    }

    /// Adds the keys, the region and the endpoint of a profile of the AWS command line.
    fn add_profile(&mut self) -> Result<(), String> {
        let name = self.get("AWS_PROFILE").unwrap_or("default");
        let path_of = |variable: &str, file: &str| match self.get(variable) {
            Some(path) => path.to_owned(),
            None => format!("{}/.aws/{file}", self.get("HOME").unwrap_or("~")),
        };
        let path = path_of("AWS_SHARED_CREDENTIALS_FILE", "credentials");
        let mut profile = profile_in(&path_of("AWS_CONFIG_FILE", "config"), name)?;
        profile.extend(profile_in(&path, name)?);

        if !profile.contains_key("aws_access_key_id") || profile.contains_key("role_arn") {
            let is_asked_for =
                self.get("AWS_PROFILE").or(self.get("AWS_SHARED_CREDENTIALS_FILE")).is_some();
            if !is_asked_for {
                return Ok(());
            }
            return Err(format!(
                "the profile {name} has no keys of its own in {path}. For a profile with a role, \
                 SSO or a process, write the output of `aws configure export-credentials --format \
                 env` to a file, and set {FILE_VARIABLE} to that file"
            ));
        }

        let keys = AWS_CREDENTIALS
            .iter()
            .filter_map(|name| profile.remove_entry(&name.to_ascii_lowercase()));
        self.add(keys.map(|(name, value)| (name.to_ascii_uppercase(), value)).collect(), &path);
        for (key, names) in [
            ("region", &["AWS_REGION", "AWS_DEFAULT_REGION"][..]),
            ("endpoint_url", &AWS_ENDPOINTS),
        ] {
            let is_set = names.iter().any(|name| self.get(name).is_some());
            if let Some(value) = profile.remove(key).filter(|_| !is_set) {
                self.variables.insert(names[0].to_owned(), value);
            }
        }
        Ok(())
    }

    /// Without credentials, the library would ask the metadata service.
    fn require_credentials(&self, provider: Provider) -> Result<(), String> {
        let choices: &[&[&str]] = match provider {
            Provider::S3 => &[&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]],
            Provider::Google => &[
                &["GOOGLE_SERVICE_ACCOUNT"],
                &["GOOGLE_SERVICE_ACCOUNT_KEY"],
                &["GOOGLE_APPLICATION_CREDENTIALS"],
            ],
            Provider::Azure => &[
                &["AZURE_STORAGE_ACCOUNT_KEY"],
                &["AZURE_STORAGE_SAS_KEY"],
                &["AZURE_CLIENT_ID", "AZURE_CLIENT_SECRET", "AZURE_TENANT_ID"],
            ],
        };
        if choices.iter().any(|names| names.iter().all(|name| self.get(name).is_some())) {
            return Ok(());
        }

        let mut choices: Vec<String> = choices.iter().map(|names| names.join(" and ")).collect();
        choices.extend((provider == Provider::S3).then(|| "AWS_PROFILE".to_owned()));
        let place = self.file.as_ref().map(|file| format!(" in {file}")).unwrap_or_default();
        Err(format!(
            "there are no credentials{place}: set {}. To use the identity of this machine \
             instead, add --cloud-identity",
            choices.join(", or ")
        ))
    }
}

/// Reads lines of the form `NAME=value`, as a shell or systemd would, but expands nothing.
fn variables_in(path: &str) -> Result<Variables, String> {
    let text = fs::read_to_string(path)
        .map_err(|why| format!("cannot read {path} ({FILE_VARIABLE}): {why}"))?;
    let mut variables = Variables::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let assignment = line.trim_start_matches("export ").split_once('=');
        let (name, value) = assignment
            .ok_or_else(|| format!("line {number} of {path} is not of the form NAME=value"))?;

        let value = value.trim();
        let unquoted = ['"', '\'']
            .into_iter()
            .find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        variables.insert(name.trim().to_owned(), unquoted.unwrap_or(value).to_owned());
    }
    variables.retain(|_, value| !value.is_empty());
    Ok(variables)
}

/// The section `[NAME]` or `[profile NAME]` of a file. It is empty if the file does not exist.
fn profile_in(path: &str, name: &str) -> Result<Variables, String> {
    let text = match fs::read_to_string(path) {
        Err(why) if why.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(|why| format!("cannot read {path}: {why}"))?,
    };

    let mut profile = Variables::new();
    let mut is_inside = false;
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = section.trim_start_matches("profile ").trim() == name;
        } else if let Some((key, value)) =
            line.split_once('=').filter(|(_, value)| is_inside && !value.is_empty())
        {
            profile.insert(key.trim().to_ascii_lowercase(), value.trim().to_owned());
        }
    }
    Ok(profile)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(provider: Provider, variables: &[(&str, &str)]) -> Result<Settings, String> {
        let environment =
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        Settings::read(provider, Credentials::Environment, &environment)
    }

    #[test]
    fn missing_credentials_are_named() {
        for (provider, set, is_enough) in [
            (Provider::S3, &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"][..], true),
            (Provider::S3, &["AWS_ACCESS_KEY_ID", "AWS_ENDPOINT"], false),
            (Provider::Google, &["GOOGLE_SERVICE_ACCOUNT"], true),
            (Provider::Google, &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], false),
            (Provider::Azure, &["AZURE_STORAGE_SAS_KEY"], true),
            (Provider::Azure, &["AZURE_CLIENT_ID", "AZURE_TENANT_ID"], false),
        ] {
            let outcome = read(provider, &Vec::from_iter(set.iter().map(|name| (*name, "x"))));
            assert_eq!(outcome.is_ok(), is_enough, "{set:?}");
            assert!(outcome.err().is_none_or(|why| why.contains("--cloud-identity")));
        }
    }

    #[test]
    fn a_profile_gives_what_the_environment_lacks() {
        let directory = tempfile::tempdir().unwrap();
        let home = directory.path().to_str().unwrap();
        fs::create_dir(format!("{home}/.aws")).unwrap();
        let keys = "[default]\naws_access_key_id=a\naws_secret_access_key=b\n\n\
            [db]\r\naws_access_key_id = c\r\n; aws_access_key_id = old\r\n\
            aws_secret_access_key = d/+=\r\n";
        fs::write(format!("{home}/.aws/credentials"), keys).unwrap();
        fs::write(
            format!("{home}/.aws/config"),
            "[profile db]\nregion = north\n[profile r]\nrole_arn = x\n",
        )
        .unwrap();
        let with = |more: &[(&str, &str)]| read(Provider::S3, &[&[("HOME", home)], more].concat());

        assert_eq!(with(&[]).unwrap().get("AWS_ACCESS_KEY_ID"), Some("a"));
        let named = with(&[("AWS_PROFILE", "db"), ("AWS_SESSION_TOKEN", "stale")]).unwrap();
        assert_eq!(AWS_CREDENTIALS.map(|name| named.get(name)), [Some("c"), Some("d/+="), None]);
        assert_eq!(named.get("AWS_REGION"), Some("north"));
        assert_eq!(
            with(&[("AWS_PROFILE", "db"), ("AWS_REGION", "south")]).unwrap().get("AWS_REGION"),
            Some("south")
        );
        assert!(with(&[("AWS_PROFILE", "r")]).err().unwrap().contains("export-credentials"));
    }

    #[test]
    fn a_file_of_variables_is_read_literally_and_never_quoted_in_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of = |text: &str| {
            fs::write(&file, text).unwrap();
            read(
                Provider::Azure,
                &[(FILE_VARIABLE, file.path().to_str().unwrap()), ("AZURE_STORAGE_SAS_KEY", "old")],
            )
        };

        let settings = of("# daily\nexport AZURE_STORAGE_SAS_KEY='sv=1&sig=$a#b'\n").unwrap();
        assert_eq!(settings.get("AZURE_STORAGE_SAS_KEY"), Some("sv=1&sig=$a#b"));
        let error = of("\nsecret\n").err().unwrap();
        assert!(error.contains("line 2") && !error.contains("secret"), "{error}");
    }
}
