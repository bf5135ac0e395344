//! What earlier versions have stored, and whether all of it is still there.

use beam_testbed::Home;
use beam_testbed::output::succeeds;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// A folder with a data directory, a backup, and all facts in them.
#[derive(Clone, Copy)]
pub struct Sample(pub &'static str);

/// What commit a26f149 has stored.
pub const A26F149: Sample = Sample("a26f149");

/// What the first version with command format 2 has stored: graphs were replaced, copied, cleared
/// and dropped.
pub const FORMAT_2: Sample = Sample("format2");

/// Command format 3. One view has evicted the parts of an abandoned transaction, and the backup is
/// without log.
pub const FORMAT_3: Sample = Sample("format3");

/// Command format 3 with stamps: a write, its drop, a revert and another write. `history.json`
/// lists them.
pub const STAMPS: Sample = Sample("stamps");

/// Command format 3 with fences: a shape that allows one owner, a refused write and a validated
/// one.
pub const FENCES: Sample = Sample("fences");

/// Command format 4 and layout 4, with a directory backup `bk`, an encrypted continuous backup
/// `bucket`, and tokens that name databases.
///
/// | database | content |
/// | --- | --- |
/// | `default` | places, with the files of a text index and of three spatial indexes, and the setting `spatial-relations` |
/// | `shop` | the prefix `ex` and receipts, which a `DROP ALL` has spared |
/// | `gone` | nothing; the base of `bk` has the database, and its log has the drop |
/// | `catalogue` | tables of symbols, a frequent class, and long literals beside their subjects. The backups are older |
pub const FORMAT_4: Sample = Sample("format4");

/// Command format 5, on the topology of [`FORMAT_4`], with an encrypted continuous backup `bucket`,
/// a record of repairs, and a token with a greatest age.
///
/// | entries | content |
/// | --- | --- |
/// | 4 to 8 | the database `shop`, with a quota, a level of isolation and a title |
/// | 10 | a transaction that commits, because another one has written only into another graph |
/// | 12 | a transaction that conflicts, because another one has written into the graph that it read |
/// | 13 to 15 | two parts of a failed upload, and their release |
pub const FORMAT_5: Sample = Sample("format5");

/// The log of a node that was killed: its newest entries are only in the journal. There are no
/// views, so all facts come from it.
pub const JOURNAL: Sample = Sample("journal");

/// Views of layout 2, with segments, tombstones and fresh rows, and a backup with segments.
pub const SEGMENTS: Sample = Sample("segments");

/// The same views after a load, which has written all their checksums as one row.
pub const CHECKSUMS: Sample = Sample("checksums");

/// The same views in layout 3, with several segments, tombstones and past versions.
pub const LAYOUT_3: Sample = Sample("layout3");

/// What commit 99f5686 has stored. It is beside the repository.
pub const RELEASED_99F5686: Sample = Sample("../../../shared/compat/99f5686");

/// What commit 40c6d41e has stored. It is beside the repository, too.
pub const RELEASED_40C6D41E: Sample = Sample("../../../shared/compat/40c6d41e");

/// What commit be7b15a6 has stored, also beside the repository.
pub const RELEASED_BE7B15A6: Sample = Sample("../../../shared/compat/be7b15a6");

/// What commit 7d04a5d5, version 0.3.0, has stored, also beside the repository.
pub const RELEASED_7D04A5D5: Sample = Sample("../../../shared/compat/7d04a5d5");

impl Sample {
    /// Returns the sample if its folder exists, and otherwise reports the test as skipped.
    pub fn or_skip(self) -> Option<Sample> {
        let folder = self.file("");
        if !folder.exists() {
            beam_testbed::skip(
                "the data of a release",
                &format!("{} is missing", folder.display()),
            );
            return None;
        }
        Some(self)
    }

    pub fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(self.0).join(name)
    }

    /// Unpacks an archive. Journals are 64 MiB long and almost empty: blocks of zeros become holes.
    pub fn unpack(self, archive: &str, into: &Path) {
        let packed = zstd::Decoder::new(File::open(self.file(archive)).unwrap()).unwrap();
        let mut block = vec![0; 64 << 10];
        for entry in tar::Archive::new(packed).entries().unwrap() {
            let mut entry = entry.unwrap();
            let path = into.join(entry.path().unwrap());
            if entry.header().entry_type().is_dir() {
                std::fs::create_dir_all(&path).unwrap();
                continue;
            }
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            let (mut file, mut length) = (File::create(&path).unwrap(), 0);
            loop {
                let count = entry.read(&mut block).unwrap();
                if count == 0 {
                    break;
                }
                length += count as u64;
                if block[..count].iter().all(|byte| *byte == 0) {
                    file.seek(SeekFrom::Start(length)).unwrap();
                } else {
                    file.write_all(&block[..count]).unwrap();
                }
            }
            file.set_len(length).unwrap();
        }
    }

    /// The number of facts that were stored.
    pub fn facts(self) -> usize {
        let rows = zstd::decode_all(File::open(self.file("all.tsv.zst")).unwrap()).unwrap();
        // The first line is the header.
        String::from_utf8(rows).unwrap().lines().count() - 1
    }

    /// Every fact that was stored is found at a version, and no other.
    pub fn assert_complete(self, home: &Home, at: &str) {
        self.assert_rows(home, at, "all.tsv.zst");
    }

    /// The facts at a version are those of a file.
    pub fn assert_rows(self, home: &Home, at: &str, rows: &str) {
        self.assert_rows_of(home, "default", at, rows);
    }

    /// The facts of a database at a version are those of a file.
    pub fn assert_rows_of(self, home: &Home, database: &str, at: &str, rows: &str) {
        let query = std::fs::read_to_string(A26F149.file("all.rq")).unwrap();
        let answer = succeeds(&home.run(&[
            "query",
            &query,
            "--format",
            "tsv",
            "--at",
            at,
            "--database",
            database,
        ]));
        let expected = zstd::decode_all(File::open(self.file(rows)).unwrap()).unwrap();
        let sorted = |text: &str| {
            let mut rows: Vec<String> = text.lines().map(str::to_owned).collect();
            rows.sort_unstable();
            rows
        };
        let (found, expected) = (sorted(&answer), sorted(&String::from_utf8(expected).unwrap()));
        let missing = expected.iter().find(|row| found.binary_search(row).is_err());
        assert!(
            found == expected,
            "{} rows, expected {}; the first missing: {missing:?}",
            found.len(),
            expected.len()
        );
    }
}
