//! A directory as a store. It is created with its first object, so that reading a misspelt path
//! leaves nothing behind.

use super::delete_from;
use super::failure::{failure, read_failure};
use crate::bucket::{Listed, Objects, Page, RequestError, Sent};
use beam_disk::{private, uncached};
use beam_wire::env::{files, off_network};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    GetOptions, GetRange, GetResultPayload, ObjectMeta, ObjectStore, ObjectStoreExt,
};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

pub struct Directory(pub PathBuf);

impl Directory {
    fn files(&self) -> Result<LocalFileSystem, RequestError> {
        Ok(LocalFileSystem::new_with_prefix(&self.0).map_err(failure)?.with_fsync(true))
    }

    /// Keeps others out of the folder of an object, which is created with the mode of the umask.
    /// The directory itself may be a mount point that has other files, too.
    fn prepare_folder(&self, name: &str) -> io::Result<()> {
        let object = self.0.join(name);
        let folder = files::directory_of(&object);
        let depth = name.matches('/').count();
        if folder.is_dir() {
            return if depth > 0 { private::close_directory(folder) } else { Ok(()) };
        }
        private::create_directory(folder)?;
        folder.ancestors().skip(1).take(depth).try_for_each(files::sync_directory)
    }
}

impl Objects for Directory {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
        sent: Sent,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            let refused = |why: io::Error| RequestError::Refused(why.to_string());
            off_network(|| self.prepare_folder(name)).map_err(refused)?;
            // The file system takes all bytes at once, and may need long to sync them.
            sent.add(bytes.len());
            self.files()?.put(&name.into(), bytes.into()).await.map_err(failure)?;
            match fs::set_permissions(self.0.join(name), Permissions::from_mode(files::PRIVATE)) {
                // Another process may have pruned it.
                Err(why) if why.kind() != io::ErrorKind::NotFound => Err(refused(why)),
                _ => Ok(()),
            }
        })
    }

    fn get<'a>(&'a self, name: &'a str, from: u64) -> BoxStream<'a, Result<Bytes, RequestError>> {
        let reading = async move {
            let options = GetOptions {
                range: (from > 0).then_some(GetRange::Offset(from)),
                ..GetOptions::default()
            };
            let file = self.files()?.get_opts(&name.into(), options).await.map_err(read_failure)?;
            // A check of the backup must see what its disk holds.
            if let GetResultPayload::File(opened, _) = &file.payload {
                off_network(|| uncached::evict(opened))
                    .map_err(|why| RequestError::Refused(why.to_string()))?;
            }
            file.bytes().await.map_err(failure)
        };
        stream::once(reading).boxed()
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
        _token: Option<String>,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        Box::pin(async move {
            if matches!(self.0.try_exists(), Ok(false)) {
                return Ok(Page::default());
            }

            let files = match after {
                Some(after) => self.files()?.list_with_offset(Some(&folder.into()), &after.into()),
                None => self.files()?.list(Some(&folder.into())),
            };
            let listed = |file: ObjectMeta| Listed { name: file.location.into(), bytes: file.size };
            let objects = files.map_ok(listed).map_err(failure).try_collect().await?;
            Ok(Page { objects, next: None })
        })
    }

    fn delete<'a>(&'a self, names: &'a mut Vec<String>) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            delete_from(&self.files()?, &Path::default(), names).await.map_err(failure)
        })
    }
}
