package filter

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/nftables"
	nfnl "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// tableOwner is NFT_TABLE_F_OWNER of include/uapi/linux/netfilter/nf_tables.h, since Linux 5.12.
const tableOwner = 2

// SetUpOwned creates tables that only this Conn can change or flush. The kernel deletes them when the socket
// is closed, which also happens after any error.
func (c *Conn) SetUpOwned(t Tables) error {
	for _, s := range t.Markers {
		if err := c.createOwnedTable(s.Table); err != nil {
			return errors.Join(fmt.Errorf("creating table %s: %w", s.Table.Name, err), c.Close())
		}
	}
	return c.populate(t, func(*nftables.Conn) error { return nil })
}

// createOwnedTable builds its own messages, because google/nftables does not send table flags.
func (c *Conn) createOwnedTable(t *nftables.Table) error {
	if _, err := c.Begin(); err != nil {
		return err
	}
	attrs, err := nfnl.MarshalAttributes([]nfnl.Attribute{{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, tableOwner)}})
	if err != nil {
		return err
	}
	batch := func(kind nfnl.HeaderType) nfnl.Message {
		return nfnl.Message{Header: nfnl.Header{Type: kind, Flags: nfnl.Request},
			Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}}
	}
	create := nfnl.Message{Data: append([]byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, attrs...),
		Header: nfnl.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE,
			Flags: nfnl.Request | nfnl.Acknowledge | nfnl.Create | nfnl.Excl}}
	if _, err := c.sock.SendMessages([]nfnl.Message{batch(unix.NFNL_MSG_BATCH_BEGIN), create,
		batch(unix.NFNL_MSG_BATCH_END)}); err != nil {
		return err
	}
	_, err = c.sock.Receive()
	return err
}
