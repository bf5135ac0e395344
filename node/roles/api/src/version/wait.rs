//! Queries of a version that the views have yet to apply wait for it, without blocking other
//! queries.

use super::Versions;
use super::lag::AGE_MAX;
use crate::admit::{Admitted, AheadPermit};
use beam_remote::view::Views;
use beam_wire::{CallError, Code, Name, Version};
use std::time::Duration;
use tokio::time::Instant;

/// Views that have lacked a version for no longer than this will have it soon.
const SOON: Duration = Duration::from_millis(100);

/// The time between two checks of the views' progress.
const POLL_EVERY: Duration = Duration::from_millis(20);

impl Versions {
    /// Waits for a slot to read a version, within the tenant's quota of slots.
    pub(crate) async fn admit_for(
        &self,
        version: Version,
        tenant: Option<&Name>,
        deadline: Instant,
    ) -> Result<Admitted<'_>, CallError> {
        let tenant_permit = match tenant {
            Some(tenant) => Some(self.admission.tenant_permit(tenant, deadline).await?),
            None => None,
        };
        Ok(self.admit(version, deadline).await?.with_tenant_permit(tenant_permit))
    }

    /// Waits for a slot to read a version. Queries of a version that the views have yet to apply
    /// could take all slots, and block those that can run at once. So they get half of the slots at
    /// most, and only when the views are about to have the version.
    async fn admit(&self, version: Version, deadline: Instant) -> Result<Admitted<'_>, CallError> {
        let ahead = match self.lacked_for(version) {
            None => None,
            Some(_) => {
                let _waiting = self.admission.version()?;
                self.wait_for_views(version, deadline).await?
            }
        };
        self.admission.query(ahead, deadline).await
    }

    /// Waits until every range has a view that has applied the version. Returns earlier, with a
    /// permit, if one is free and either the views will have the version soon or the call has
    /// waited for [`AGE_MAX`]: some views may make no progress, and not every query needs them.
    async fn wait_for_views(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<Option<AheadPermit<'_>>, CallError> {
        let patient_until = self.env.now() + AGE_MAX;
        while let Some(lacked_for) = self.lacked_for(version) {
            let now = self.env.now();
            if (lacked_for <= SOON || now >= patient_until)
                && let Some(ahead) = self.admission.ahead()
            {
                return Ok(Some(ahead));
            }
            if now >= deadline {
                let message =
                    format!("the views have not applied version {version} before the deadline");
                return Err(CallError::later(Code::Deadline, 500, message));
            }
            self.env.sleep_until((now + POLL_EVERY).min(deadline)).await;
        }
        Ok(None)
    }

    fn lacked_for(&self, version: Version) -> Option<Duration> {
        self.progress.lacked_for(self.views.table(), version, self.uptime())
    }
}
