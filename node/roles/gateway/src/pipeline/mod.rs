//! What all routes share: one function [admits](admit) a request, one [reads](read::read), and one
//! [writes](write::write).

pub mod admit;
pub mod age;
pub mod archived;
pub mod audit;
pub mod conditional;
pub mod creation;
pub mod download;
pub mod exchange;
pub mod key;
pub mod precondition;
pub mod read;
pub mod reserve;
pub mod running;
pub mod settings_cache;
pub mod upload;
pub mod write;
