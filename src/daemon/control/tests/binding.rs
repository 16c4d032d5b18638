use std::{
    env, fs, io,
    os::unix::fs::{FileTypeExt, PermissionsExt},
    path::Path,
    process, thread,
};

use async_std::{os::unix::net::UnixStream, task};
use rustix::process::geteuid;

use super::{Command, ControlSocket, TIMEOUT, ask, assert_answers, bind, create_stale_socket, serve, socket_path};

async fn refusal(path: &Path) -> String {
    ControlSocket::bind(path).await.unwrap_err().to_string()
}

#[test]
fn only_owner_and_group_can_connect() {
    task::block_on(async {
        let (_folder, path) = socket_path();
        let _socket = bind(&path).await;
        let found = fs::symlink_metadata(&path).unwrap();
        assert!(found.file_type().is_socket());
        assert_eq!(format!("{:o}", found.permissions().mode() & 0o7777), "660");
    });
}

#[test]
fn a_stale_socket_is_replaced() {
    task::block_on(async {
        let (_folder, path) = socket_path();
        create_stale_socket(&path);
        serve(bind(&path).await);
        assert_answers(&path).await;
    });
}

#[test]
fn a_socket_in_use_is_not_replaced() {
    task::block_on(async {
        let (_folder, path) = socket_path();
        serve(bind(&path).await);
        let refused = refusal(&path).await;
        assert!(refused.contains("in use: another daemon answers there"), "{refused}");
        assert_answers(&path).await;
    });
}

#[test]
fn other_files_are_never_removed() {
    task::block_on(async {
        let (folder, path) = socket_path();
        fs::write(&path, "precious").unwrap();
        assert!(refusal(&path).await.contains("a file that is not a socket"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");

        let link = folder.path().join("link.sock");
        let stale = folder.path().join("stale.sock");
        create_stale_socket(&stale);
        std::os::unix::fs::symlink(&stale, &link).unwrap();
        assert!(refusal(&link).await.contains("a file that is not a socket"));
        assert!(link.is_symlink() && stale.exists());

        assert!(refusal(folder.path()).await.contains("a file that is not a socket"));
    });
}

#[test]
fn errors_name_the_path_its_key_and_a_solution() {
    task::block_on(async {
        let (folder, _) = socket_path();
        let long = folder.path().join("x".repeat(120));
        let file = folder.path().join("file");
        fs::write(&file, "").unwrap();
        for (path, hint) in [
            (folder.path().join("missing/control.sock"), "there is no folder"),
            (file.join("control.sock"), "there is no folder"),
            (long.clone(), "at most 107 are allowed; choose a shorter one"),
            ("/proc/control.sock".into(), "or choose another path"),
        ] {
            let refused = refusal(&path).await;
            assert!(refused.contains(hint), "{refused}");
            let named = format!("{} (server.control_socket): ", path.display());
            assert!(refused.contains(&named), "{refused}");
        }
    });
}

#[test]
fn drop_removes_only_its_own_file() {
    task::block_on(async {
        let (_folder, path) = socket_path();
        drop(bind(&path).await);
        assert!(!path.exists());

        let first = bind(&path).await;
        fs::remove_file(&path).unwrap();
        let second = bind(&path).await;
        drop(first);
        assert!(path.exists(), "this file belongs to the second socket");
        drop(second);
        assert!(!path.exists());

        let replaced = bind(&path).await;
        fs::remove_file(&path).unwrap();
        fs::write(&path, "precious").unwrap();
        drop(replaced);
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");
    });
}

#[test]
fn cancelling_serve_removes_the_file() {
    task::block_on(async {
        let (_folder, path) = socket_path();
        let serving = serve(bind(&path).await);
        assert_answers(&path).await;
        serving.cancel().await;
        assert!(!path.exists());
    });
}

/// Root has all permissions. So for root, this runs the current test again in a process without capabilities, and returns true.
fn ran_without_capabilities() -> bool {
    const AGAIN: &str = "KEYVIZ_TEST_HAS_NO_CAPABILITIES";
    if !geteuid().is_root() || env::var_os(AGAIN).is_some() {
        return false;
    }
    let mut again = process::Command::new("setpriv");
    again.args(["--bounding-set=-all", "--inh-caps=-all"]).arg(env::current_exe().unwrap()).env(AGAIN, "1");
    let output = again.args(["--exact", thread::current().name().unwrap()]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    true
}

#[test]
fn errors_name_missing_permissions() {
    if ran_without_capabilities() {
        return;
    }
    task::block_on(async {
        let (folder, path) = socket_path();
        let _socket = bind(&path).await;
        let closed = folder.path().join("closed");
        fs::create_dir(&closed).unwrap();
        fs::set_permissions(&closed, fs::Permissions::from_mode(0o500)).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o000)).unwrap();
        let refused = refusal(&closed.join("control.sock")).await;
        assert!(refused.contains("allow the daemon's user to write in"), "{refused}");
        let denied = ask(&path, Command::Status, TIMEOUT).await.unwrap_err().to_string();
        assert!(denied.contains("permission denied; only the socket's owner and group get in: use sudo"), "{denied}");
        assert_eq!(UnixStream::connect(&path).await.unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    });
}
