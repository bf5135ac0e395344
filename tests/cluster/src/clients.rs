//! The clients of a cluster.

use crate::SimCluster;
use crate::cluster::name_of;
use crate::network::{CLIENTS_MAX, Host, address};
use anyhow::{Context, Result};
use beam_client::{Client, ClientOptions};
use beam_wire::database::{Grant, Principal};
use beam_wire::{ClientRole, Identity, Name};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

impl SimCluster {
    /// A writer in the first datacenter, once all views serve.
    pub async fn writer(&mut self) -> Result<Client> {
        self.first_client(ClientRole::Writer).await
    }

    /// An admin in the first datacenter, once all views serve.
    pub async fn admin(&mut self) -> Result<Client> {
        self.first_client(ClientRole::Admin).await
    }

    async fn first_client(&mut self, role: ClientRole) -> Result<Client> {
        let home = self.topology.datacenters[0].clone();
        let client = self.client_in(&home, role).await?;
        self.until_serving(&[(home, client.clone())].into()).await.context("at the start")?;
        Ok(client)
    }

    /// A writer in each datacenter that uses the api nodes there only, once all views serve.
    pub async fn clients(&mut self) -> Result<BTreeMap<Name, Client>> {
        self.clients_asking(|_, home| vec![home.clone()]).await
    }

    /// A writer in each datacenter that fails over to the others, once all views serve.
    pub async fn clients_everywhere(&mut self) -> Result<BTreeMap<Name, Client>> {
        let order = |all: &[Name], home: &Name| {
            let mut order = all.to_vec();
            order.sort_by_key(|datacenter| datacenter != home);
            order
        };
        self.clients_asking(order).await
    }

    async fn clients_asking(
        &mut self,
        order: impl Fn(&[Name], &Name) -> Vec<Name>,
    ) -> Result<BTreeMap<Name, Client>> {
        let mut clients = BTreeMap::new();
        for datacenter in self.topology.datacenters.clone() {
            let order = order(&self.topology.datacenters, &datacenter);
            let client = self.client(&datacenter, &order, ClientRole::Writer).await?;
            clients.insert(datacenter, client);
        }
        self.until_serving(&clients).await.context("at the start")?;
        Ok(clients)
    }

    /// A client that uses the api nodes of its own datacenter only. This waits for no view.
    pub async fn client_in(
        &mut self,
        datacenter: impl Display,
        role: ClientRole,
    ) -> Result<Client> {
        let home = [name_of(datacenter)];
        self.client(&home[0], &home, role).await
    }

    /// A client in a datacenter. It uses api nodes of the `allowed` datacenters only, in this
    /// order, and allows each call 30 s.
    pub async fn client(
        &mut self,
        datacenter: &Name,
        allowed: &[Name],
        role: ClientRole,
    ) -> Result<Client> {
        self.client_within(datacenter, allowed, role, Duration::from_secs(30)).await
    }

    /// As [`SimCluster::client`], with another limit for each call.
    pub async fn client_within(
        &mut self,
        datacenter: &Name,
        allowed: &[Name],
        role: ClientRole,
        limit: Duration,
    ) -> Result<Client> {
        self.clients += 1;
        let env = self.world.env(&format!("client-{}", self.clients));
        let name = Name::new(format!("client-{}", self.clients))?;
        let identity = Identity::client(self.topology.cluster.clone(), name, role);
        let principal =
            Principal { identity, grant: self.grant.clone().unwrap_or(Grant::of_role(role)) };
        let credentials = self.authority.issue_to(&env, &principal, self.lifetime)?;
        let options =
            ClientOptions::new(&self.topology.zone, allowed.to_vec(), credentials.tls(&env)?);
        let options = options.timeout(limit).bind(self.address_of_last_client(datacenter));
        Ok(env.scope(Client::connect(env.clone(), options)).await?)
    }

    /// Each client has an address of its own, on the links of its datacenter.
    pub(crate) fn address_of_last_client(&self, datacenter: &Name) -> SocketAddr {
        address(self.number_of(datacenter), Host::Client, (self.clients - 1) % CLIENTS_MAX + 1)
    }
}
