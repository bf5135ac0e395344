//! One way to ask for JSON: `--output json`. `--json` and `--format json` are its hidden spellings.

use clap::{Arg, ArgAction, Command, Id};

/// Gives each command that has `--output` or `--json` the other spellings. Only `--output` is
/// visible.
pub fn add_spellings(command: Command) -> Command {
    let named =
        |long: &str| command.get_arguments().find(|argument| argument.get_long() == Some(long));
    // In `beam load` and `beam export`, that is the format of a file.
    let is_format_taken = named("format").is_some();
    let command =
        match (named("output").map(|output| output.get_id().clone()), named("json").is_some()) {
            (Some(output), _) => with_flag(command, output, is_format_taken),
            (None, true) => with_option(command),
            (None, false) => command,
        };
    let names: Vec<String> =
        command.get_subcommands().map(|command| command.get_name().to_owned()).collect();
    names.into_iter().fold(command, |command, name| command.mut_subcommand(name, add_spellings))
}

/// Adds `--json` and `--format`, which set the option `--output`.
fn with_flag(command: Command, output: Id, is_format_taken: bool) -> Command {
    let flag =
        Arg::new("json").long("json").action(ArgAction::SetTrue).hide(true).conflicts_with(&output);
    command.arg(flag).mut_arg(output, |output| {
        let output = output.value_name("FORMAT").default_value_if("json", "true", "json");
        if is_format_taken { output } else { output.alias("format") }
    })
}

/// Adds `--output`, which sets the flag `--json`.
fn with_option(command: Command) -> Command {
    let option =
        Arg::new("output").long("output").alias("format").value_name("FORMAT").help_heading(None);
    let option =
        option.value_parser(["table", "json"]).help("Output format").conflicts_with("json");
    command
        .arg(option)
        .mut_arg("json", |flag| flag.hide(true).default_value_if("output", "json", "true"))
}

#[cfg(test)]
mod tests {
    use crate::arguments::command;
    use crate::output::results::Format;

    use crate::options::report::Output;

    /// The commands without a report, and what they do instead.
    const WITHOUT_REPORT: &[(&str, &str)] = &[
        ("serve", "runs until it is stopped; --log-format json"),
        ("dev", "runs until it is stopped; --log-format json"),
        ("node", "runs until it is stopped; --log-format json"),
        ("http", "runs until it is stopped; --log-format json"),
        ("backup diverged", "prints a patch"),
        ("changes", "prints a patch"),
        ("topology zone", "prints a zone file"),
        ("completions", "prints a script"),
        ("man", "prints a man page"),
    ];

    #[test]
    fn every_command_that_reports_has_json() {
        let mut without: Vec<String> = Vec::new();
        for (path, command) in crate::arguments::tests::all_commands() {
            let output = command.get_arguments().find(|option| option.get_long() == Some("output"));
            let values =
                output.filter(|output| !output.is_hide_set()).map(clap::Arg::get_possible_values);
            if !values.unwrap_or_default().iter().any(|value| value.get_name() == "json") {
                without.push(path);
            }
        }
        without.sort();
        let mut expected = Vec::from_iter(WITHOUT_REPORT.iter().map(|(path, _)| *path));
        expected.sort_unstable();
        assert_eq!(without, expected, "give a new command `report::Report`");
    }

    #[test]
    fn all_spellings_mean_the_same_in_all_commands() {
        let parse = |line: String| {
            let mut matches = command().try_get_matches_from(line.split_whitespace()).unwrap();
            while let Some((_, below)) = matches.remove_subcommand() {
                matches = below;
            }
            matches
        };
        for (spelling, is_json) in
            [("--output json", true), ("--format json", true), ("--json", true), ("", false)]
        {
            for line in [
                "status",
                "update x",
                "log info",
                "log add a",
                "cert show",
                "token list",
                "config list",
            ] {
                let output =
                    parse(format!("beam {line} {spelling}")).remove_one::<Output>("output");
                assert_eq!(output == Some(Output::Json), is_json, "{line} {spelling}");
            }
            for line in ["query x", "shell"] {
                let format =
                    parse(format!("beam {line} {spelling}")).remove_one::<Format>("format");
                assert_eq!(format == Some(Format::Json), is_json, "{line} {spelling}");
            }
            assert_eq!(
                parse(format!("beam demo {spelling}")).get_flag("json"),
                is_json,
                "{spelling}"
            );
        }
    }
}
