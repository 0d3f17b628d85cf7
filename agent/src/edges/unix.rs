//! Edges over Unix stream sockets. The end with a listener's path is the server, and users identify both ends.

use super::Address;
use super::netlink::{ESTABLISHED, LISTEN, Netlink, UnixSocket};
use super::observer::Observer;
use crate::discover::Ownership;
use std::collections::BTreeMap;

const SOCKETS_MAX: usize = 20_000;
/// Parts of the paths of sockets that are no dependency of an application.
const SYSTEM_PATHS: &[&str] =
    &["/systemd/", "/dbus", "/bus/", "/run/user/", "/run/udev/", "/containerd/", "/quorate-ag"];

fn is_server(socket: &UnixSocket) -> bool {
    socket.path.starts_with(['/', '@']) && !SYSTEM_PATHS.iter().any(|part| socket.path.contains(part))
}

impl Observer {
    pub(super) fn scan_unix_listeners(&mut self, netlink: &mut Netlink) {
        self.unix_paths.clear();
        for socket in self.unix_sockets(netlink, LISTEN).into_values().filter(is_server) {
            self.learn(socket.creator);
            let ownership = self.owners.of_path(socket.creator, &socket.path);
            if let Some(listener) =
                self.table.listeners.add(Address::Unix(socket.path.clone()), &ownership, self.now)
            {
                listener.backlogged = if socket.queued > 0 { listener.backlogged + 1 } else { 0 };
            }
            if ownership != Ownership::Ignored {
                self.unix_paths.insert(socket.path);
            }
        }
    }

    /// Finds edges. Only a regular dump counts their connections.
    pub(super) fn scan_unix_connections(&mut self, netlink: &mut Netlink, is_dump: bool) {
        if self.unix_paths.is_empty() {
            return;
        }

        let sockets = self.unix_sockets(netlink, ESTABLISHED);
        for accepted in sockets.values() {
            if !self.unix_paths.contains(&accepted.path) {
                continue;
            }

            let address = Address::Unix(accepted.path.clone());
            if !self.table.listeners.reported.contains_key(&address) {
                // The listener may be root's, but an accepted socket has the user of the service.
                let ownership = self.owners.of_path(accepted.creator, &accepted.path);
                self.table.listeners.add(address.clone(), &ownership, self.now);
            }

            let Some(listener) = self.table.listeners.reported.get_mut(&address) else { continue };
            listener.clients += u32::from(is_dump);
            let server = listener.owner.clone();
            let Some(peer) = sockets.get(&accepted.peer) else { continue };
            self.learn(peer.creator);

            let client = self.owners.of_user(peer.creator.uid, &server.service);
            if client != Ownership::Ignored
                && let Some(edge) =
                    self.table.edge(&client.service().cloned().unwrap_or_default(), address, self.now)
            {
                edge.open.all += u32::from(is_dump);
            }
        }
    }

    /// By inode.
    fn unix_sockets(&mut self, netlink: &mut Netlink, state: u8) -> BTreeMap<u32, UnixSocket> {
        let mut sockets = BTreeMap::new();
        let result = netlink.unix(state, |socket| {
            if sockets.len() < SOCKETS_MAX {
                sockets.insert(socket.creator.inode, socket);
            } else {
                self.table.dropping += 1;
            }
        });
        // `unix_diag` is a kernel module of its own.
        self.lacks_unix = result.is_err();
        sockets
    }
}
