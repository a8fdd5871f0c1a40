package filter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// MaxAttempts limits the attempts of an operation that can fail because of a concurrent change or expiry.
const MaxAttempts = 3

// ErrMissing means that a set or a rule does not exist.
var ErrMissing = errors.New("nftables rules are incomplete")

// Conn is an nftables connection in one network namespace. Package conns uses it too. It is not safe for
// concurrent use.
type Conn struct {
	ns   nl.Namespace
	conn *nftables.Conn // nil before first use and after an error
	sock *netlink.Conn
}

// socketBufferSize is in bytes. A transaction for the connections of a busy server can have hundreds of
// thousands of elements, and the kernel rejects one that exceeds the buffer.
const socketBufferSize = 1 << 29

// NewConn returns a Conn. It opens its socket on first use.
func NewConn(ns nl.Namespace) Conn { return Conn{ns: ns} }

// Begin starts a transaction or a series of queries, which must finish within nl.ReplyTimeout.
func (c *Conn) Begin() (*nftables.Conn, error) {
	if c.conn == nil {
		err := c.ns.Do(func() (err error) {
			c.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(s *netlink.Conn) error {
				c.sock = s
				return errors.Join(s.SetWriteBuffer(socketBufferSize), s.SetReadBuffer(socketBufferSize))
			}))
			return err
		})
		if err != nil {
			c.conn = nil
			return nil, fmt.Errorf("opening a netlink socket: %w", err)
		}
	}
	if err := c.sock.SetDeadline(time.Now().Add(nl.ReplyTimeout)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c.conn, nil
}

// Change commits the changes that collect queues as one atomic transaction.
func (c *Conn) Change(collect func(*nftables.Conn) error) error {
	tx, err := c.Begin()
	if err != nil {
		return err
	}
	if err = collect(tx); err == nil {
		err = tx.Flush()
	}
	if err != nil {
		err = errors.Join(err, c.Close()) // unread replies may remain in the socket
	}
	return err
}

// Elements returns the unexpired elements of a set, or ErrMissing if the set does not exist.
func (c *Conn) Elements(s *nftables.Set) ([]nftables.SetElement, error) {
	var lastErr error
	for range MaxAttempts {
		tx, err := c.Begin()
		if err != nil {
			return nil, err
		}
		elems, err := readElements(tx, s)
		if err == nil {
			return elems, nil
		}
		lastErr = errors.Join(err, c.Close())
		if errors.Is(err, unix.ENOENT) {
			return nil, fmt.Errorf("%w: set %s: %w", ErrMissing, s.Name, lastErr)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break // a retry would time out too
		}
	}
	return nil, fmt.Errorf("listing set %s: %w", s.Name, lastErr)
}

// readElements looks the set up first, so that a missing set yields ENOENT.
func readElements(tx *nftables.Conn, s *nftables.Set) ([]nftables.SetElement, error) {
	if _, err := tx.GetSetByName(s.Table, s.Name); err != nil {
		return nil, err
	}
	return tx.GetSetElements(s)
}

// Check returns ErrMissing when a table does not exist or has lost rules.
func (c *Conn) Check(t Tables) error {
	for _, chain := range t.Chains { // sets need no check, because they cannot be deleted while rules use them
		tx, err := c.Begin()
		if err != nil {
			return err
		}
		rules, err := tx.GetRules(chain.Table, chain.Chain)
		if err != nil {
			return errors.Join(fmt.Errorf("listing the rules of chain %s: %w", chain.Name, err), c.Close())
		}
		//safeguard:filter-rules-unseen
		if len(rules) != len(chain.Rules) {
			return fmt.Errorf("%w: chain %s has %d rules instead of %d", ErrMissing, chain.Name, len(rules), len(chain.Rules))
		}
	}
	return nil
}

// Close closes the socket and discards queued changes. The next Begin opens a new socket.
func (c *Conn) Close() (err error) {
	if c.conn != nil {
		err = c.conn.CloseLasting()
	}
	c.conn, c.sock = nil, nil
	return err
}

// Tables is a group of tables that belong together, with their sets and chains.
type Tables struct {
	Markers []*nftables.Set // one set per table, which distinguishes it from another program's table of the same name
	Sets    []*nftables.Set
	Chains  []Chain
}

// SetUp creates missing tables, sets and chains, and replaces the rules. Existing set elements are kept.
func (c *Conn) SetUp(t Tables) error {
	return c.populate(t, func(tx *nftables.Conn) error {
		for _, s := range t.Markers {
			if _, err := hasOwnTable(tx, s); err != nil {
				return err
			}
			tx.AddTable(s.Table)
		}
		return nil
	})
}

// populate creates the sets and chains in a transaction that starts with prepare. It then replaces the rules
// in one transaction per chain, because the library cannot read the echo of many rules.
func (c *Conn) populate(t Tables, prepare func(*nftables.Conn) error) error {
	err := c.Change(func(tx *nftables.Conn) error {
		if err := prepare(tx); err != nil {
			return err
		}
		for _, s := range t.Sets {
			if err := tx.AddSet(s, nil); err != nil {
				return err
			}
		}
		for _, chain := range t.Chains {
			tx.AddChain(chain.Chain)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, chain := range t.Chains {
		err := c.Change(func(tx *nftables.Conn) error {
			tx.FlushChain(chain.Chain)
			for _, r := range chain.Rules {
				tx.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain.Chain, Exprs: r})
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("adding rules to chain %s %s: %w", chain.Table.Name, chain.Name, err)
		}
	}
	return nil
}

// Drop deletes the tables, if they exist. It retries if a table disappears concurrently, because the agent
// and the supervisor both call it when a lease expires.
func (c *Conn) Drop(t Tables) (err error) {
	for range MaxAttempts {
		err = c.Change(func(tx *nftables.Conn) error {
			for _, s := range t.Markers {
				exists, err := hasOwnTable(tx, s)
				if err != nil {
					return err
				}
				if exists {
					tx.DelTable(s.Table)
				}
			}
			return nil
		})
		if !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return err
}

// hasOwnTable reports whether the table of the marker set s exists. If the table lacks the set, it belongs to
// another program, which is an error.
func hasOwnTable(tx *nftables.Conn, s *nftables.Set) (bool, error) {
	tables, err := tx.ListTablesOfFamily(s.Table.Family)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(tables, func(x *nftables.Table) bool { return x.Name == s.Table.Name }) {
		return false, nil
	}
	if _, err := tx.GetSetByName(s.Table, s.Name); err != nil {
		return false, fmt.Errorf("nftables table %q already exists and was not created by had; rename that table: %w",
			s.Table.Name, err)
	}
	return true, nil
}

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
	attrs, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, tableOwner)}})
	if err != nil {
		return err
	}
	delimiter := func(kind netlink.HeaderType) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request},
			Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}}
	}
	create := netlink.Message{Data: append([]byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, attrs...),
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE,
			Flags: netlink.Request | netlink.Acknowledge | netlink.Create | netlink.Excl}}
	if _, err := c.sock.SendMessages([]netlink.Message{delimiter(unix.NFNL_MSG_BATCH_BEGIN), create,
		delimiter(unix.NFNL_MSG_BATCH_END)}); err != nil {
		return err
	}
	_, err = c.sock.Receive()
	return err
}
