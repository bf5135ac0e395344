//! An open transaction has a longest life.

use super::setup::Setup;
use anyhow::ensure;
use beam_wire::Code;
use beam_wire::message::open::{IDLE_MAX, LIFE_MAX};

#[test]
#[ignore = ".ci/long large"]
fn no_ping_keeps_a_transaction_without_end() {
    Setup { partitions: 1, ..Setup::default() }.run(async |clients| {
        let (env, transaction) = (clients.writer.env(), clients.writer.begin().await?);
        let began = env.now();
        let error = loop {
            env.sleep(IDLE_MAX / 2).await;
            match transaction.keep_alive().await {
                Ok(_) => ensure!(env.now() - began < LIFE_MAX + IDLE_MAX, "it is still open"),
                Err(error) => break error,
            }
        };
        ensure!(
            error.code() == Some(Code::NoTransaction) && env.now() - began >= LIFE_MAX,
            "{error}"
        );
        Ok(())
    });
}
