use super::*;
use beam_wire::env::sim::SimWorld;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Two calls may run and two may wait. A slot that is dropped goes to the call that has waited
/// longest. No call waits longer than configured.
#[test]
fn slots_become_free_and_waiting_ends() {
    SimWorld::run(1, |world| async move {
        let env = world.env("api");
        let options = AdmitOptions {
            running_max: 2,
            waiting_max: 2,
            wait_max: ms(1000),
            ..AdmitOptions::default()
        };
        let admission = Admission::new(&env, options);
        let (started, far) = (env.now(), env.now() + ms(60_000));
        let at = || (env.now() - started).as_millis() as u64;
        let counts = || (admission.running(), admission.waiting(), admission.refused());

        let first = admission.query(None, far).await.unwrap();
        let second = admission.query(None, far).await.unwrap();
        assert!(counts() == (2, 0, 0) && admission.check(far).is_ok(), "one may still wait");
        let leaving = async {
            env.sleep(ms(300)).await;
            drop(first);
        };
        let third = async { (admission.query(None, far).await.is_ok(), at()) };
        let fourth = async {
            env.sleep(ms(1)).await;
            (admission.query(None, env.now() + ms(600)).await.map(drop).map_err(|e| e.code), at())
        };
        let fifth = async {
            env.sleep(ms(2)).await;
            assert_eq!(counts(), (2, 2, 0));
            let refused = admission.query(None, far).await.map(drop).unwrap_err();
            assert_eq!((refused.code, refused.is_retryable(), at()), (Code::Overloaded, true, 2));
            assert_eq!(admission.check(far).unwrap_err().code, Code::Overloaded);
        };
        let ((), third, fourth, ()) = futures::join!(leaving, third, fourth, fifth);
        assert_eq!(third, (true, 300), "it has the place that became free");
        assert_eq!(fourth, (Ok(()), 300), "the third freed it at once");
        assert_eq!(counts(), (1, 0, 2));

        // No slot is freed: a call is refused at its deadline, or after the longest wait.
        let _again = admission.query(None, far).await.unwrap();
        let (began, deadline) = (at(), env.now() + ms(5));
        assert_eq!(
            admission.query(None, deadline).await.map(drop).unwrap_err().code,
            Code::Overloaded
        );
        assert_eq!((at(), counts()), (began, (2, 0, 3)), "queries run for too long to wait 5 ms");
        assert_eq!(admission.query(None, far).await.map(drop).unwrap_err().code, Code::Overloaded);
        assert_eq!((at(), counts()), (began + 1000, (2, 0, 4)));
        drop(second);
        assert_eq!(counts(), (1, 0, 4));
    });
}

/// Sending an answer does not count as run time, and a few slow readers keep no call out.
#[test]
fn only_evaluating_takes_a_slot_until_much_is_being_sent() {
    SimWorld::run(2, |world| async move {
        let env = world.env("api");
        let options = AdmitOptions { running_max: 1, sending_max: 10, ..AdmitOptions::default() };
        let admission = Admission::new(&env, options);
        let far = env.now() + ms(600_000);
        let mut sending = Vec::new();
        // (chunks of its answer, number of calls that still hold a slot)
        for (chunks, running) in [(9, 0), (2, 1), (1, 0), (1, 1)] {
            let mut answering = admission.query(None, far).await.unwrap();
            env.sleep(ms(10)).await;
            answering.evaluated(chunks);
            env.sleep(ms(60_000)).await;
            assert_eq!(admission.running(), running, "{chunks} more chunks");
            if running == 0 {
                sending.push(answering);
            }
        }
        assert_eq!(admission.run_time_us.load(Ordering::Relaxed), 10_000);
        drop(sending);
        assert_eq!((admission.running(), admission.sending.available_permits()), (0, 10));
    });
}

#[test]
fn calls_that_wait_for_a_version_are_bounded_and_take_no_slot() {
    SimWorld::run(3, |world| async move {
        let env = world.env("api");
        let admission =
            Admission::new(&env, AdmitOptions { versions_max: 2, ..AdmitOptions::default() });
        let waiting = [admission.version().unwrap(), admission.version().unwrap()];
        assert_eq!(admission.version().map(drop).unwrap_err().code, Code::Overloaded);
        assert!(admission.query(None, env.now() + ms(1)).await.is_ok() && admission.refused() == 1);
        drop(waiting);
        assert!(admission.version().is_ok());
    });
}

#[test]
fn a_tenant_waits_within_its_quota_and_others_do_not() {
    SimWorld::run(1, |world| async move {
        let env = world.env("api");
        let admission =
            Admission::new(&env, AdmitOptions { running_max: 4, ..AdmitOptions::default() });
        let [greedy, other] = ["greedy", "other"].map(|name| Name::new(name).unwrap());
        let admit = async |tenant: &Name| {
            let deadline = env.now() + ms(1000);
            let permit = admission.tenant_permit(tenant, deadline).await?;
            Ok::<_, CallError>(
                admission.query(None, deadline).await?.with_tenant_permit(Some(permit)),
            )
        };
        let mut running = Vec::new();
        for _ in 0..3 {
            running.push(admit(&greedy).await.unwrap());
        }
        assert_eq!(admit(&greedy).await.map(drop).unwrap_err().code, Code::Overloaded);
        assert!(admit(&other).await.is_ok());
        running[0].evaluated(1);
        assert!(admit(&greedy).await.is_ok(), "an answer that is being sent takes no slot");
    });
}
