//! A client of PostgreSQL's simple query protocol, version 3.0. It does little more than write and
//! read, because it shares the cores with the servers. The chapter "Frontend/Backend Protocol" of
//! PostgreSQL's manual specifies the messages.

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BytesMut};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub const USER: &str = "postgres";
const PROTOCOL_VERSION: u32 = 3 << 16;
/// The bytes of one read, and of one message with rows to copy.
const CHUNK_BYTES: usize = 64 << 10;

// Messages of the client.
const PASSWORD: u8 = b'p';
const QUERY: u8 = b'Q';
const COPY_DATA: u8 = b'd';
const COPY_DONE: u8 = b'c';

// Messages of the server. All others are skipped.
const AUTHENTICATION: u8 = b'R';
const DATA_ROW: u8 = b'D';
const ERROR: u8 = b'E';
const READY: u8 = b'Z';

/// One connection, for one statement at a time. It is useless after an error.
pub struct Session {
    socket: TcpStream,
    received: BytesMut,
}

impl Session {
    /// Logs in with a password in clear text.
    pub async fn open(address: SocketAddr, password: &str) -> Result<Session> {
        let mut session =
            Session { socket: TcpStream::connect(address).await?, received: BytesMut::new() };
        session.socket.set_nodelay(true)?;

        let startup =
            [&PROTOCOL_VERSION.to_be_bytes()[..], format!("user\0{USER}\0\0").as_bytes()].concat();
        session.send(&[], &startup).await?;
        ensure!(
            session.receive().await?.0 == AUTHENTICATION,
            "PostgreSQL does not ask for a password"
        );
        session.send(&[PASSWORD], format!("{password}\0").as_bytes()).await?;
        session.rows().await?;
        Ok(session)
    }

    /// Returns a line for each row, with tabs between its values.
    pub async fn ask(&mut self, sql: &str) -> Result<Vec<u8>> {
        self.send(&[QUERY], format!("{sql}\0").as_bytes()).await?;
        self.rows().await.with_context(|| sql.to_owned())
    }

    /// Adds rows in the same form to a table.
    pub async fn copy(&mut self, table: &str, rows: &str) -> Result<()> {
        self.send(&[QUERY], format!("COPY {table} FROM STDIN\0").as_bytes()).await?;
        for chunk in rows.as_bytes().chunks(CHUNK_BYTES) {
            self.send(&[COPY_DATA], chunk).await?;
        }
        self.send(&[COPY_DONE], &[]).await?;
        self.rows().await.map(drop)
    }

    /// Only the first message of a session has no tag.
    async fn send(&mut self, tag: &[u8], body: &[u8]) -> Result<()> {
        let length = u32::try_from(body.len() + 4)?;
        Ok(self.socket.write_all(&[tag, &length.to_be_bytes(), body].concat()).await?)
    }

    /// Reads until the server is ready for the next statement.
    async fn rows(&mut self) -> Result<Vec<u8>> {
        let mut rows = Vec::new();
        loop {
            match self.receive().await? {
                (DATA_ROW, row) => write_row(&row, &mut rows)?,
                (READY, _) => return Ok(rows),
                _ => {}
            }
        }
    }

    /// Returns the tag and the body of the next message, unless that is an error.
    async fn receive(&mut self) -> Result<(u8, BytesMut)> {
        self.fill(5).await?;
        let tag = self.received.get_u8();
        let length =
            (self.received.get_u32() as usize).checked_sub(4).context("a message has no length")?;

        self.fill(length).await?;
        let body = self.received.split_to(length);
        if tag == ERROR {
            let fields = String::from_utf8_lossy(&body);
            bail!(
                "PostgreSQL: {}",
                fields.split('\0').find_map(|field| field.strip_prefix('M')).unwrap_or(&fields)
            );
        }
        Ok((tag, body))
    }

    async fn fill(&mut self, length: usize) -> Result<()> {
        while self.received.len() < length {
            self.received.reserve(CHUNK_BYTES);
            ensure!(
                self.socket.read_buf(&mut self.received).await? > 0,
                "PostgreSQL has closed the connection"
            );
        }
        Ok(())
    }
}

fn write_row(mut row: &[u8], rows: &mut Vec<u8>) -> Result<()> {
    for column in 0..row.try_get_u16()? {
        let length = usize::try_from(row.try_get_i32()?).context("a value is NULL")?;
        let value = row.split_off(..length).context("a value is longer than its row")?;
        if column > 0 {
            rows.push(b'\t');
        }
        rows.extend_from_slice(value);
    }
    rows.push(b'\n');
    Ok(())
}
