//! A bucket in S3, against a server on loopback that gives scripted answers.

use super::cloud::Cloud;
use super::*;
use crate::bucket::{Bucket, BucketError, Keys, Meter};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use bytes::Bytes;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

struct Server {
    env: Env,
    listener: TcpListener,
    /// The time between a request and its answer.
    delay: Duration,
}

impl Server {
    async fn new() -> Server {
        let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
        Server {
            env,
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            delay: Duration::ZERO,
        }
    }

    fn bucket(&self, more: &[(&str, &str)]) -> Result<Bucket, String> {
        let endpoint = format!("http://{}", self.listener.local_addr().unwrap());
        let usual = [
            ("AWS_ENDPOINT_URL_S3", &*endpoint),
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
        ];
        let variables =
            usual.iter().chain(more).map(|(name, value)| (name.to_string(), value.to_string()));
        let cloud =
            Cloud::open(Provider::S3, "b/db", Credentials::Environment, variables.collect())?;
        Ok(Bucket::new("s3://b/db", Arc::new(cloud), Keys::of(&[])))
    }

    /// Answers the requests of an operation in turn. Returns its outcome, and the requests in lower
    /// case.
    async fn run<T>(
        &self,
        answers: &[String],
        operation: impl Future<Output = T>,
    ) -> (T, Vec<String>) {
        let mut requests = Vec::new();
        let serving = async {
            for answer in answers {
                let mut stream = BufReader::new(self.listener.accept().await.unwrap().0);
                let mut request = String::new();
                while stream.read_line(&mut request).await.unwrap() > "\r\n".len() {}
                let length = request
                    .lines()
                    .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).await.unwrap();
                requests.push(request.to_lowercase());

                self.env.sleep(self.delay).await;
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
            self.listener.accept().await
        };
        let outcome = tokio::select! { biased;
            outcome = operation => outcome,
            _ = serving => panic!("there are more requests than answers"),
        };
        (outcome, requests)
    }

    async fn put(
        &self,
        bucket: &Bucket,
        answers: &[String],
    ) -> (Result<(), BucketError>, Vec<String>) {
        self.run(answers, bucket.upload(&self.env, "log/a", Bytes::from(vec![b'x'; 40_000]))).await
    }
}

fn answer(status: u16, body: &str) -> String {
    format!(
        "HTTP/1.1 {status} -\r\nconnection: close\r\netag: \"1\"\r\ncontent-length: \
         {}\r\n\r\n{body}",
        body.len()
    )
}

fn error(status: u16, code: &str) -> String {
    answer(status, &format!("<Error><Code>{code}</Code></Error>"))
}

#[tokio::test]
async fn a_download_resumes_as_often_as_it_advances() {
    let server = Server::new().await;
    let meter = Arc::new(Meter::default());
    let bucket = server.bucket(&[]).unwrap().metered(meter.clone());
    // Each answer breaks off after one byte.
    let answers = [0, 1, 2, 3, 4, 5, 6, 7].map(|at| {
        let status = if at == 0 { 200 } else { 206 };
        format!(
            "HTTP/1.1 {status} -\r\ncontent-range: bytes {at}-7/8\r\ncontent-length: \
             {}\r\n\r\n{at}",
            8 - at
        )
    });

    let (bytes, requests) = server.run(&answers, bucket.download(&server.env, "log/a")).await;
    assert_eq!(bytes.unwrap(), b"01234567");
    assert!(requests[7].contains("range: bytes=7-"), "{requests:?}");
    assert_eq!(meter.received(), 8);
}

#[tokio::test]
async fn an_upload_outlasts_the_limit_of_reads_and_counts_once() {
    let server = Server { delay: Duration::from_millis(50), ..Server::new().await };
    let meter = Arc::new(Meter::default());
    let bucket = server.bucket(&[("AWS_READ_TIMEOUT", "1ms")]).unwrap().metered(meter.clone());

    server.put(&bucket, &[error(403, "AccessDenied")]).await.0.unwrap_err();
    server.put(&bucket, &[error(500, "InternalError"), answer(200, "")]).await.0.unwrap();
    assert_eq!(meter.sent(), 40_000);
}

#[tokio::test]
async fn a_list_repeats_only_the_page_that_has_failed() {
    let server = Server::new().await;
    let bucket = server.bucket(&[]).unwrap();
    let page = |name: &str, rest: &str| {
        let object = format!(
            "<Key>db/log/{name}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</\
             LastModified>"
        );
        answer(
            200,
            &format!("<ListBucketResult><Contents>{object}</Contents>{rest}</ListBucketResult>"),
        )
    };
    let answers = [
        page("b", "<NextContinuationToken>t</NextContinuationToken>"),
        error(500, ""),
        page("c", ""),
    ];

    let (listed, requests) =
        server.run(&answers, bucket.list(&server.env, "log", Some("log/a"))).await;
    assert_eq!(
        Vec::from_iter(listed.unwrap().into_iter().map(|object| object.name)),
        ["log/b", "log/c"]
    );
    assert!(requests[0].contains("start-after=db%2flog%2fa"), "{requests:?}");
    assert!(requests[2].contains("continuation-token=t"), "{requests:?}");
}

#[tokio::test]
async fn a_delete_repeats_only_the_objects_that_remain() {
    let server = Server::new().await;
    let bucket = server.bucket(&[]).unwrap();
    let names = ["log/a", "log/b", "log/c"].map(String::from);
    let answers = [
        "<Error><Key>db/log/b</Key><Code>ServiceUnavailable</Code><Message>-</Message></Error>",
        "<Deleted><Key>db/log/b</Key></Deleted>",
    ];
    let answers =
        answers.map(|result| answer(200, &format!("<DeleteResult>{result}</DeleteResult>")));

    let (outcome, requests) = server.run(&answers, bucket.delete(&server.env, &names)).await;
    outcome.unwrap();
    assert_eq!(names.map(|name| requests[1].contains(&name)), [false, true, false]);
}

#[tokio::test]
async fn an_answer_that_asks_to_slow_down_is_throttling() {
    let server = Server::new().await;
    let bucket = server.bucket(&[]).unwrap();
    for answer in [error(503, "SlowDown"), error(429, "")] {
        let (outcome, _) =
            server.run(&[answer], bucket.objects.delete(&mut vec!["log/a".to_owned()])).await;
        assert!(matches!(outcome, Err(crate::bucket::RequestError::Throttled(_))), "{outcome:?}");
    }
}

#[tokio::test]
async fn a_server_that_lacks_a_feature_is_explained_and_can_be_used() {
    let server = Server::new().await;
    let names = ["log/a".to_owned()];
    let unknown = [error(501, "NotImplemented")];

    let usual = server.bucket(&[]).unwrap();
    let (outcome, requests) = server.put(&usual, &unknown).await;
    assert!(requests[0].contains("x-amz-checksum-sha256"));
    assert!(outcome.unwrap_err().to_string().contains("AWS_CHECKSUM_ALGORITHM=none"));
    let (outcome, _) = server.run(&unknown, usual.delete(&server.env, &names)).await;
    assert!(outcome.unwrap_err().to_string().contains("AWS_DISABLE_BULK_DELETE=true"));

    let plain = server
        .bucket(&[("AWS_CHECKSUM_ALGORITHM", "none"), ("AWS_DISABLE_BULK_DELETE", "true")])
        .unwrap();
    assert!(!server.put(&plain, &[answer(200, "")]).await.1[0].contains("x-amz-checksum"));
    let (outcome, requests) =
        server.run(&[error(404, "NoSuchKey")], plain.delete(&server.env, &names)).await;
    assert!(outcome.is_ok() && requests[0].starts_with("delete /b/db/log/a"), "{requests:?}");

    for (name, value) in
        [("AWS_CHECKSUM_ALGORITHM", "md5"), ("AWS_ENDPOINT_URL_S3", "localhost:9000")]
    {
        assert!(server.bucket(&[(name, value)]).err().unwrap().contains(name));
    }
}

#[tokio::test]
async fn credentials_are_renewed_in_a_file_and_expire_for_good_in_the_environment() {
    let server = Server::new().await;
    let answers = [error(400, "ExpiredToken"), answer(200, "")];
    let expired = server.put(&server.bucket(&[]).unwrap(), &answers).await.0.unwrap_err();
    assert!(matches!(expired, BucketError::Request { is_transient: false, .. }), "{expired}");

    let file = tempfile::NamedTempFile::new().unwrap();
    let bucket =
        server.bucket(&[("BEAM_CREDENTIALS_FILE", file.path().to_str().unwrap())]).unwrap();
    for (content, used) in [
        ("AWS_ACCESS_KEY_ID=first\nAWS_SECRET_ACCESS_KEY=s", "first"),
        ("AWS_ACCESS_KEY_ID=incomplete", "first"),
        ("AWS_ACCESS_KEY_ID=second\nAWS_SECRET_ACCESS_KEY=s", "second"),
    ] {
        std::fs::write(&file, content).unwrap();
        let (outcome, requests) = server.put(&bucket, &answers).await;
        assert!(
            outcome.is_ok() && requests[1].contains(&format!("credential={used}/")),
            "{content}"
        );
    }
}

#[test]
fn a_bucket_has_one_name_without_secrets() {
    assert_eq!(normalized("s3://b/db//").unwrap(), "s3://b/db");
    assert_eq!(normalized("/backup/./db/").unwrap(), "/backup/db");
    assert_eq!(normalized("file:///backup/a%20b").unwrap(), "/backup/a b");
    for (text, advice) in [
        ("s3://id:secret@b/db", "environment"),
        ("az://c/db?sig=secret", "environment"),
        ("gs:///db", "gs://BUCKET/PATH"),
        ("s3:/b/db", "s3://BUCKET/PATH"),
        ("https://example.org/b", "AWS_ENDPOINT"),
    ] {
        let error = normalized(text).unwrap_err();
        assert!(error.contains(advice) && !error.contains("secret"), "{error}");
    }
}
