//! Copies of the files of replicas that hold the same ranges.

use super::*;
use crate::bootstrap::image::{ImageCopy, ImageError};

const APPLIED: u64 = 150;

/// Copies the image of the first view to a discarded store. After `blocks`, no view answers any
/// more. Returns the number of blocks that have arrived, and whether these were the last.
async fn copy_image(
    cluster: &Cluster,
    directory: &Path,
    blocks: usize,
) -> Result<(usize, bool), ImageError> {
    let (sources, mut arrived) = (cluster.table(), 0);
    Store::discard(directory).unwrap();
    let store = opened(directory, &sources[0].status.serves);
    cluster.left.store(usize::MAX, Ordering::Relaxed);
    let copy = ImageCopy::begin(&cluster.env, cluster, &sources[0], &store).await?;
    cluster.left.store(blocks, Ordering::Relaxed);
    let finished =
        cluster.env.timeout(Duration::from_secs(10), copy.finish(&sources, |_| arrived += 1)).await;
    let finished = finished.ok().transpose()?.is_some();
    assert_eq!((store.durable() > LogIndex(0), store.awaits_scan()), (finished, finished));
    Ok((arrived, finished))
}

#[test]
fn an_interrupted_image_is_resumed_by_block_and_equals_its_source() {
    let resumes = |seed: u64| {
        let model = Model::random_with_bulks(seed, 200);
        simulate(seed, |env| async move {
            let serves = all(Range::partition(0, 1 + seed as u32 % 2));
            let source = |name: &str, applied, fails| {
                Source::new(&env, name.into(), serves.clone(), &model.entries, applied, fails)
            };
            // The second has the same files, and the third has others.
            let sources = vec![
                source("a", APPLIED, u32::MAX),
                source("b", APPLIED, u32::MAX),
                source("c", 20, u32::MAX),
            ];
            let blocks: usize =
                sources[0].store.snapshot().files().map(|file| file.hashes().blocks.len()).sum();
            if blocks < 4 {
                return false;
            }
            let (cluster, directory) = (Cluster::new(&env, sources), tempfile::tempdir().unwrap());

            assert_eq!(copy_image(&cluster, directory.path(), 2).await.unwrap(), (2, false));
            // A power cut tears one of the two.
            let files = std::fs::read_dir(directory.path().join("segments"))
                .unwrap()
                .map(|file| file.unwrap().path());
            let torn = files
                .filter(|path| !path.ends_with("manifest"))
                .max_by_key(|path| path.metadata().unwrap().len())
                .unwrap();
            let mut bytes = std::fs::read(&torn).unwrap();
            *bytes.last_mut().unwrap() ^= 1;
            std::fs::write(torn, bytes).unwrap();
            assert_eq!(
                copy_image(&cluster, directory.path(), usize::MAX).await.unwrap(),
                (blocks - 1, true)
            );
            assert!(
                cluster.sources[1].sent.load(Ordering::Relaxed) > 0,
                "one source has sent all blocks"
            );

            let (store, mut applier) = open_with(directory.path(), &serves, 7, u64::MAX);
            assert_eq!(store.progress(), cluster.sources[0].store.progress());
            applier.apply(&run(&model.entries, applier.next(), 200)).unwrap();
            check_checksums(&model, &store, &applier);
            let mut chance = StdRng::seed_from_u64(seed);
            (20..=200)
                .step_by(5)
                .for_each(|index| compare(&model, &store, &applier, &serves, index, &mut chance));
            true
        })
    };
    assert_eq!(
        (1..40).filter(|seed| resumes(*seed)).take(4).count(),
        4,
        "too few histories end with enough facts"
    );
}

#[test]
fn an_image_fails_only_if_no_replica_sends_its_blocks() {
    let model = Model::random(5, APPLIED as usize);
    simulate(5, |env| async move {
        let directory = tempfile::tempdir().unwrap();
        let source = |name: &str, fails| {
            Source::new(&env, name.into(), all(Range::ALL), &model.entries, APPLIED, fails)
        };
        let alone =
            copy_image(&Cluster::new(&env, vec![source("a", 1)]), directory.path(), usize::MAX)
                .await;
        assert!(matches!(alone, Err(ImageError::Source(_))), "{alone:?}");
        let both = Cluster::new(&env, vec![source("a", 1), source("b", u32::MAX)]);
        assert!(copy_image(&both, directory.path(), usize::MAX).await.unwrap().1);
    });
}
