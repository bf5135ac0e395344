//! `.load`: `beam load` with all its options, on the connection of the shell.

use crate::client::DatabaseCommand;
use crate::client::nodes::Nodes;
use crate::commands::load::Args;
use crate::options::database::DatabaseConnection;
use anyhow::{Result, bail, ensure};
use beam_client::Client;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args as _, Command, FromArgMatches};
use futures::FutureExt;

/// The options that choose a cluster, a certificate and a database, which the shell has done
/// already.
const OF_THE_SHELL: [&str; 5] = ["topology", "certs", "client", "datacenter", "database"];

/// Loads the files that the rest of the line names.
pub async fn run(client: &Client, connection: &DatabaseConnection, line: &str) -> Result<()> {
    let words = split(line, std::env::var("HOME").ok().as_deref())?;
    ensure!(!words.is_empty(), "name the files to load: .load people.ttl");
    ensure!(
        words.iter().all(|word| word != "-"),
        ".load cannot read stdin, because the shell does: use `beam load -`"
    );
    let command = Args::augment_args(Command::new(".load").no_binary_name(true));
    let command = OF_THE_SHELL
        .iter()
        .fold(command, |command, option| command.mut_arg(option, |arg| arg.hide(true)));
    let matches = match command.try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(help) if help.kind() == ErrorKind::DisplayHelp => return Ok(help.print()?),
        Err(error) => bail!("{}", error.to_string().trim_start_matches("error: ").trim_end()),
    };
    if let Some(option) =
        OF_THE_SHELL.iter().find(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
    {
        bail!(".load uses the connection of the shell: give --{option} to `beam shell`");
    }
    let mut args = Args::from_arg_matches(&matches)?;
    let patience = std::mem::replace(&mut args.connection, connection.clone()).cluster.timeout;
    args.connection.cluster.timeout = patience;
    let database = Nodes::new(client, &args.connection);
    args.run_until(args.prepare()?, &database, std::future::pending().boxed_local()).await
}

/// The words of a line. Quotes and backslashes keep blanks within a word, and `~/` at its beginning
/// is the home directory.
fn split(line: &str, home: Option<&str>) -> Result<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, quote) {
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            ('~', None) if word.is_none() && chars.peek() == Some(&'/') => {
                word = Some(home.unwrap_or("~").to_owned())
            }
            ('\'' | '"', None) => quote = Some(c),
            (c, Some(open)) if c == open => quote = None,
            ('\\', None | Some('"')) => word.get_or_insert_default().extend(chars.next()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    if let Some(open) = quote {
        bail!("the closing {open} is missing");
    }
    words.extend(word);
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_may_have_blanks() {
        let words =
            split(r#" a.ttl  'b c.nt' "d's \"e\""  f\ g ~/h '~/i' $j* "#, Some("/home/ada"))
                .unwrap();
        assert_eq!(words, ["a.ttl", "b c.nt", "d's \"e\"", "f g", "/home/ada/h", "~/i", "$j*"]);
        assert_eq!(split("'a", None).unwrap_err().to_string(), "the closing ' is missing");
    }
}
