# shellcheck shell=bash

# Timings keep their defaults. Telemetry is off until an operator opts in.
configure_ceph() {
  cat > /etc/ceph/ceph.conf << END
[global]
fsid = $(uuidgen)
mon host = $(address_of node-1), $(address_of node-2), $(address_of node-3)
public network = 192.0.2.0/24
auth allow insecure global id reclaim = false
mgr initial modules =
osd pool default pg autoscale mode = off
bluestore block size = 2G
osd memory target = 1G
END
  ceph-authtool --create-keyring /etc/ceph/ceph.client.admin.keyring --gen-key -n client.admin \
    --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
  ceph-authtool --create-keyring /etc/ceph/mon.keyring --gen-key -n mon. --cap mon 'allow *' \
    --import-keyring /etc/ceph/ceph.client.admin.keyring

  local monitors=() number
  for number in 1 2 3; do monitors+=(--addv "node-$number" "[v2:$(address_of "node-$number"):3300]"); done
  monmaptool --create --fsid "$(ceph-conf fsid)" "${monitors[@]}" /etc/ceph/monmap
}

# Usage: start_ceph_daemon TYPE ID
start_ceph_daemon() {
  chown -R ceph: /var/lib/ceph /var/log/ceph
  start_unit "ceph-$1@$2"
}

start_ceph_mon() {
  ceph-mon --mkfs -i "$HOSTNAME" --monmap /etc/ceph/monmap --keyring /etc/ceph/mon.keyring
  start_ceph_daemon mon "$HOSTNAME"
}

start_ceph_mgr() {
  local data=/var/lib/ceph/mgr/ceph-$HOSTNAME
  mkdir -p "$data"
  ceph auth get-or-create "mgr.$HOSTNAME" mon 'allow profile mgr' osd 'allow *' -o "$data/keyring"
  start_ceph_daemon mgr "$HOSTNAME"
}

# BlueStore on a sparse file. Unlike memstore, it keeps its data when it is killed.
start_ceph_osd() {
  local uuid id data
  uuid=$(uuidgen)
  id=$(ceph osd new "$uuid")
  data=/var/lib/ceph/osd/ceph-$id
  mkdir -p "$data"
  ceph auth get-or-create "osd.$id" mon 'allow profile osd' mgr 'allow profile osd' osd 'allow *' -o "$data/keyring"
  ceph-osd --mkfs -i "$id" --osd-uuid "$uuid"
  start_ceph_daemon osd "$id"
}

ceph_write() { timeout 5 rados -p lab put object /etc/hostname; }
