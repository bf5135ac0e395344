//! A node restores the directory backups of earlier releases by itself.

use crate::stored::{A26F149, FORMAT_3};
use beam_testbed::output::succeeds;
use beam_testbed::{Home, Process};

/// The first of these does not know the identity of its log, and the second has no log.
#[test]
fn directory_backups_are_listed_and_restored_by_beam_serve() {
    for sample in [A26F149, FORMAT_3] {
        let home = Home::empty(env!("CARGO_BIN_EXE_beam-today")).unwrap();
        sample.unpack("backup.tar.zst", home.path());
        assert!(
            succeeds(&home.run(&["backup", "list", "bk"])).starts_with("restorable: versions ")
        );

        let mut command =
            home.command(&["serve", "--listen", "127.0.0.1:0", "--restore-from", "bk"]);
        let mut server = Process::spawn(&mut command).unwrap();
        server.wait_until("it is ready", |output| output.contains("Ready.")).unwrap();
        sample.assert_complete(&home, "latest");
    }
}
