//! The patience of a bucket, in virtual time.

use super::memory::Memory;
use super::*;
use beam_wire::env::dns::Resolver;

const MEGABIT_BYTES: usize = 125_000;

fn setting() -> (Env, Arc<Memory>, Bucket) {
    let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
    let store = Memory::new(&env);
    let bucket = Bucket::new("s3://b", store.clone(), Keys::of(&[]));
    (env, store, bucket)
}

#[tokio::test(start_paused = true)]
async fn a_slow_upload_is_counted_while_it_flows_and_only_a_stalled_one_ends() {
    let (env, store, bucket) = setting();
    let chunk = Bytes::from(vec![0; 16 << 20]);

    store.limit_uploads(MEGABIT_BYTES / 8);
    let after_a_while = async {
        env.sleep(Duration::from_millis(8500)).await;
        bucket.meter.sent()
    };
    let (outcome, sent) = tokio::join!(bucket.upload(&env, "log/a", chunk.clone()), after_a_while);
    assert_eq!((outcome, sent), (Ok(()), MEGABIT_BYTES as u64));

    store.limit_uploads(0);
    let error = bucket.upload(&env, "log/b", chunk).await.unwrap_err();
    assert!(error.to_string().contains("stalled for 30 s"), "{error}");
    assert_eq!(bucket.meter.sent(), 16 << 20);
}

#[tokio::test(start_paused = true)]
async fn throttling_is_waited_out_but_not_for_ever() {
    let (env, store, bucket) = setting();
    let names = Vec::from_iter((0..2500).map(|number| format!("log/{number}")));
    store.objects().extend(names.iter().map(|name| (name.clone(), Bytes::new())));

    store.throttle_for(Duration::from_secs(100));
    assert_eq!(bucket.list(&env, "log", None).await.unwrap().len(), names.len());

    store.throttle_for(Duration::from_secs(600));
    let error = bucket.list(&env, "log", None).await.unwrap_err();
    assert!(matches!(error, BucketError::Request { is_transient: true, .. }), "{error}");
    bucket.delete(&env, &names).await.unwrap();
    assert!(store.objects().is_empty());
}
