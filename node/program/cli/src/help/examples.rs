//! Examples for the help and the man page of each command. A test parses every line.

/// Commands, and their examples, one a line.
const EXAMPLES: &[(&str, &str)] = &[
    (
        "serve",
        "beam serve\nbeam serve people.ttl data/\n\
         beam serve --restore-from s3://backups/db --copy\n\
         beam serve --listen 0.0.0.0:7443 --tls-cert https.pem --tls-key https.key \
         --tokens tokens.json",
    ),
    (
        "demo",
        "beam demo\nbeam demo facts.nt.gz --wan none\nbeam demo --keep\nbeam demo --output json",
    ),
    ("dev", "beam dev\nbeam dev --wan us-eu --data /tmp/beam"),
    ("node", "beam node --name view-va-1a --data /var/lib/beam --certs certs"),
    (
        "http",
        "beam http\n\
         beam http --listen 0.0.0.0:7443 --tls-cert https.pem --tls-key https.key \
         --tokens tokens.json",
    ),
    (
        "token create",
        "beam token create alice --role writer\n\
         beam token create shop --read urn:catalog --queries 8 --timeout 5",
    ),
    ("token list", "beam token list"),
    ("token revoke", "beam token revoke alice"),
    (
        "load",
        "beam load facts.nt.zst more.ttl\nzcat facts.nq.gz | beam load --format nq -\n\
         beam load big.nt --batch 5000 --no-wait\n\
         beam load --url https://beam.example.org:7443 --token-file app.token people.ttl",
    ),
    (
        "query",
        "beam query 'SELECT ?s ?name { ?s <http://xmlns.com/foaf/0.1/name> ?name } LIMIT 10'\n\
         beam query --output csv @report.rq > report.csv\n\
         beam query --database shop 'ASK { ?s ?p ?o }'\n\
         beam query --at recent 'ASK { <urn:a> ?p ?o }'\n\
         beam query --bind 'name=\"Ann\"' 'SELECT ?s { ?s <urn:name> ?name }'\n\
         beam query --at -10m 'SELECT * { <urn:a> ?p ?o }'\n\
         beam query --url https://beam.example.org:7443 --token-file app.token 'ASK { ?s ?p ?o }'",
    ),
    (
        "update",
        "beam update 'INSERT DATA { <urn:a> <urn:knows> <urn:b> }'\nbeam update @changes.ru",
    ),
    (
        "patch",
        "beam patch changes.rdfp\n\
         beam patch --follow /var/lib/fuseki/patches\n\
         beam patch --follow https://beam.example.org:7443/changes",
    ),
    (
        "export",
        "beam export all.nq.zst\n\
         beam export --graph http://example.org/people people.ttl\n\
         beam export --at 123456 yesterday.trig.gz\n\
         beam export --data /mnt/view-1 --data /mnt/view-2 rescued.nq.zst\n\
         beam export | head",
    ),
    (
        "history",
        "beam history\nbeam history --since -1h --graph http://example.org/people\n\
         beam history --subject urn:a --output json\n\
         beam history 4711\nbeam history --diff 2026-12-26T14:05Z latest",
    ),
    (
        "changes",
        "beam changes --after start > all.rdfp\n\
         beam changes --after -10m --graph http://example.org/people\n\
         beam changes --follow --url https://beam.example.org",
    ),
    (
        "revert",
        "beam revert 4711 --plan\nbeam revert 4711..4720 --skip\n\
         beam revert --to -10m --graph http://example.org/people --yes",
    ),
    ("shell", "beam shell\nbeam shell < script.rq\necho 'ASK {}' | beam shell --output json"),
    ("database create", "beam database create shop"),
    ("database list", "beam database list\nbeam database list --dropped --output json"),
    ("database drop", "beam database drop staging\nbeam database drop staging --yes"),
    (
        "database copy",
        "beam database copy shop staging\nbeam database copy shop shop --at -1h --replace\n\
         beam database copy shop shop --from s3://backups/db --key bucket.key --replace",
    ),
    ("config list", "beam config list\nbeam config list --output json"),
    ("config get", "beam config get union-default-graph\nbeam config get prefix.ex"),
    (
        "config set",
        "beam config set union-default-graph true\nbeam config set prefix.ex http://example.org/",
    ),
    ("config unset", "beam config unset prefix.ex"),
    (
        "index add",
        "beam index add text --predicate rdfs:label\n\
         beam index add text --predicate skos:prefLabel --analyzer keyword",
    ),
    ("index list", "beam index list\nbeam index list --output json"),
    ("index drop", "beam index drop text --predicate rdfs:label"),
    (
        "validate",
        "beam validate --shapes shapes.ttl\n\
         beam validate --shapes shapes.ttl --graph urn:people --at -1h --output ttl",
    ),
    ("inference check", "beam inference check\nbeam inference check --output csv"),
    ("status", "beam status\nbeam status --output json\nbeam status --queries"),
    ("cancel", "beam cancel 5f0c9a1e7b3d2c48"),
    ("repairs list", "beam repairs list"),
    ("repairs pause", "beam repairs pause 2h"),
    ("repairs resume", "beam repairs resume"),
    ("allow", "beam allow 9b1d6e0c44a7f352"),
    (
        "backup",
        "beam backup s3://backups/db --follow --key bucket.key\nbeam backup /backup/db --follow",
    ),
    ("backup list", "beam backup list s3://backups/db"),
    ("backup drill", "beam backup drill s3://backups/db --scratch /var/tmp"),
    ("backup prune", "beam backup prune s3://backups/db --keep 35d"),
    ("backup forget", "beam backup forget s3://backups/db"),
    (
        "backup diverged",
        "beam backup diverged > diverged.rdfp\nbeam backup diverged --since 1.4711",
    ),
    ("backup key", "beam backup key bucket.key"),
    ("backup apply", "beam backup apply diverged --plan\nbeam backup apply diverged"),
    ("verify-backup", "beam verify-backup s3://backups/db --key bucket.key"),
    ("restore", "beam restore /backup/db --name log-va --data /var/lib/beam --to 123456"),
    ("erase", "beam erase --plan\nbeam erase --yes"),
    ("verify", "beam verify\nbeam verify --scan\nbeam verify --checksum --at -10m"),
    ("log info", "beam log info"),
    ("log members", "beam log members --output json"),
    ("log add", "beam log add log-ie"),
    ("log promote", "beam log promote log-or log-ie"),
    ("log remove", "beam log remove log-or --plan"),
    ("log replace", "beam log replace log-or"),
    ("log lead", "beam log lead log-va"),
    ("log drain", "beam log drain va"),
    ("log return", "beam log return va"),
    ("log backup", "beam log backup /backup/log"),
    ("log verify-backup", "beam log verify-backup /backup/log"),
    ("log restore", "beam log restore /backup/log --name log-va --data /var/lib/beam"),
    ("log upgrade", "beam log upgrade 4 --plan"),
    ("log recover", "beam log recover\nbeam log recover --backup s3://backups/db"),
    ("log verify", "beam log verify --data /var/lib/beam"),
    ("log rebuild", "beam log rebuild --data /var/lib/beam"),
    ("log read", "beam log read --from 1000 --count 10\nbeam log read --follow"),
    ("log append", "beam log append 'any text'"),
    ("log truncate", "beam log truncate 123456"),
    ("views list", "beam views list"),
    ("views repartition", "beam views repartition 5 --plan\nbeam views repartition 5 --replicas 3"),
    ("cert ca", "beam cert ca --cluster beam"),
    ("cert node", "beam cert node\nbeam cert node view-va-3 --datacenter va --roles view"),
    (
        "cert client",
        "beam cert client --role writer alice\nbeam cert client --role writer --database shop bob",
    ),
    ("cert request", "beam cert request --role writer alice"),
    ("cert renew", "beam cert renew --publish\nbeam cert renew alice"),
    ("cert revoke", "beam cert revoke alice"),
    ("cert show", "beam cert show --certs certs"),
    (
        "topology init",
        "beam topology init 192.0.2.1 192.0.2.2 192.0.2.3\n\
         beam topology init va=192.0.2.1 or=192.0.2.2 ie=192.0.2.3\n\
         beam topology init 127.0.0.1:7100 127.0.0.1:7200 127.0.0.1:7300",
    ),
    (
        "topology add",
        "beam topology add fr=192.0.2.4\n\
         beam topology add --witness ie=192.0.2.3\n\
         beam topology add --read-region au=192.0.2.5",
    ),
    ("topology remove", "beam topology remove fr"),
    ("topology check", "beam topology check topology.toml"),
    ("topology zone", "beam topology zone > beam.example.zone"),
    (
        "completions",
        "d=~/.local/share/bash-completion/completions; mkdir -p $d && \
         beam completions bash > $d/beam\n\
         mkdir -p ~/.zfunc && beam completions zsh > ~/.zfunc/_beam\n\
         mkdir -p ~/.config/fish/completions && \
         beam completions fish > ~/.config/fish/completions/beam.fish",
    ),
    ("man", "beam man ~/.local/share/man/man1"),
];

/// Adds the examples to the help of all commands, before what it says otherwise.
pub fn add(command: clap::Command) -> clap::Command {
    add_below(command, "")
}

/// `path` is the name of the command without `beam`.
fn add_below(command: clap::Command, path: &str) -> clap::Command {
    let command = match EXAMPLES.iter().find(|(of, _)| *of == path) {
        Some((_, examples)) => {
            let heading = if examples.contains('\n') { "Examples:" } else { "Example:" };
            let lines = examples.lines().map(|line| format!("\n  {line}")).collect::<String>();
            let others =
                command.get_after_help().map(|others| format!("\n\n{others}")).unwrap_or_default();
            command.after_help(format!("{heading}{lines}{others}"))
        }
        None => command,
    };
    let names: Vec<String> =
        command.get_subcommands().map(|command| command.get_name().to_owned()).collect();
    names.into_iter().fold(command, |command, name| {
        let path = if path.is_empty() { name.clone() } else { format!("{path} {name}") };
        command.mut_subcommand(name, |command| add_below(command, &path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// The words of a command line: without quotes, and only the part that calls `beam`.
    fn words(line: &str) -> Vec<String> {
        let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
        for c in line.chars().chain([' ']) {
            match (c, quote) {
                ('\'', None) => quote = Some(c),
                ('\'', Some(_)) => quote = None,
                (' ', None) if word.is_empty() => {}
                (' ', None) => words.push(std::mem::take(&mut word)),
                (c, _) => word.push(c),
            }
        }
        assert_eq!(quote, None, "{line}");
        let begin = words.iter().position(|word| word == "beam").expect("it calls beam");
        let end = words[begin..].iter().position(|word| ["|", ">", "<"].contains(&word.as_str()));
        words[begin..end.map_or(words.len(), |end| begin + end)].to_vec()
    }

    #[test]
    fn every_command_has_examples_and_all_of_them_parse() {
        let command = crate::arguments::command();
        let commands = BTreeSet::from_iter(
            crate::arguments::tests::all_commands().into_iter().map(|(path, _)| path),
        );
        assert_eq!(commands, EXAMPLES.iter().map(|(path, _)| (*path).to_owned()).collect());
        for (path, examples) in EXAMPLES {
            for line in examples.lines() {
                let words = words(line);
                assert!(words[1..].join(" ").starts_with(path), "{line}: no example of {path}");
                command
                    .clone()
                    .try_get_matches_from(&words)
                    .unwrap_or_else(|error| panic!("{line}\n{error}"));
            }
        }
        let export = command.find_subcommand("export").unwrap().clone().render_help().to_string();
        assert!(export.contains("Examples:\n  beam export all.nq.zst\n"), "{export}");
        let verify = command.find_subcommand("verify").unwrap().clone().render_help().to_string();
        assert!(verify.contains("beam verify --checksum --at -10m\n\nExit code 3"), "{verify}");
    }
}
