// This file is the part of nf_tables that the kernel gate and the forwarding of connections share: a connection to
// the tables of one network namespace, and the parts from which rules are built.

package filter

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	nfnl "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// MaxAttempts bounds how often an operation is repeated after a change by another program made it fail.
const MaxAttempts = 3

// ErrMissing: a set or a rule does not exist.
var ErrMissing = errors.New("nf_tables is incomplete")

// Conn is a connection to the tables of one network namespace. Only one goroutine may use it at a time.
type Conn struct {
	ns   nl.Namespace
	conn *nftables.Conn // kept open; nil until needed and after any error
	sock *nfnl.Conn
}

// most is the size of the buffers of the socket, in bytes. A transaction about the connections of a busy server has
// hundreds of thousands of elements, and the kernel refuses one that is longer than the buffer.
const most = 1 << 29

// NewConn prepares a Conn. It opens no socket yet.
func NewConn(ns nl.Namespace) Conn { return Conn{ns: ns} }

// Begin starts a transaction or a series of requests. It opens the socket when there is none.
func (c *Conn) Begin() (*nftables.Conn, error) {
	if c.conn == nil {
		err := c.ns.Do(func() (err error) {
			c.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(s *nfnl.Conn) error {
				c.sock = s
				return errors.Join(s.SetWriteBuffer(most), s.SetReadBuffer(most))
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

// Change sends what collect adds as one transaction: all of it takes effect or nothing.
func (c *Conn) Change(collect func(*nftables.Conn) error) error {
	tx, err := c.Begin()
	if err != nil {
		return err
	}
	if err = collect(tx); err == nil {
		err = tx.Flush()
	}
	if err != nil {
		err = errors.Join(err, c.Close()) // answers may be left in the socket
	}
	return err
}

// Elements lists the elements of a set that have not expired. ErrMissing: the set does not exist.
func (c *Conn) Elements(s *nftables.Set) (elems []nftables.SetElement, err error) {
	for range MaxAttempts {
		var tx *nftables.Conn
		if tx, err = c.Begin(); err != nil {
			return nil, err
		}
		if _, err = tx.GetSetByName(s.Table, s.Name); err == nil {
			if elems, err = tx.GetSetElements(s); err == nil {
				return elems, nil
			}
		}
		err = errors.Join(err, c.Close())
		if errors.Is(err, unix.ENOENT) {
			return nil, fmt.Errorf("%w: set %s: %w", ErrMissing, s.Name, err)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) { // it would take as long again
			break
		}
	}
	return nil, fmt.Errorf("listing set %s: %w", s.Name, err)
}

// Check returns ErrMissing when a table does not exist or has lost rules.
func (c *Conn) Check(t Tables) error {
	for _, b := range t.Chains { // the kernel keeps the sets that rules name
		tx, err := c.Begin()
		if err != nil {
			return err
		}
		rules, err := tx.GetRules(b.Table, b.Chain)
		if err != nil {
			return errors.Join(fmt.Errorf("asking for the rules of chain %s: %w", b.Name, err), c.Close())
		}
		//safeguard:gate-rules-unseen
		if len(rules) != len(b.Rules) {
			return fmt.Errorf("%w: chain %s has %d rules instead of %d", ErrMissing, b.Name, len(rules), len(b.Rules))
		}
	}
	return nil
}

// Close closes the socket and discards what was collected. The next Begin opens another socket.
func (c *Conn) Close() (err error) {
	if c.conn != nil {
		err = c.conn.CloseLasting()
	}
	c.conn, c.sock = nil, nil
	return err
}

// Tables is a group of tables that belong together, with their sets and chains.
type Tables struct {
	Markers []*nftables.Set // one in each table: a table of this name without it belongs to somebody else
	Sets    []*nftables.Set
	Chains  []Chain
}

// SetUp creates what does not exist yet. Existing elements of sets stay. Each chain gets all its rules at once, in a
// transaction of its own, because the library cannot read the echo of many rules.
func (c *Conn) SetUp(t Tables) error {
	return c.fill(t, func(tx *nftables.Conn) error {
		for _, s := range t.Markers {
			if _, err := hasOwnTable(tx, s); err != nil {
				return err
			}
			tx.AddTable(s.Table)
		}
		return nil
	})
}

// fill gives tables their sets, chains and rules; first begins its first transaction.
func (c *Conn) fill(t Tables, first func(*nftables.Conn) error) error {
	err := c.Change(func(tx *nftables.Conn) error {
		if err := first(tx); err != nil {
			return err
		}
		for _, s := range t.Sets {
			if err := tx.AddSet(s, nil); err != nil {
				return err
			}
		}
		for _, b := range t.Chains {
			tx.AddChain(b.Chain)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, b := range t.Chains {
		err := c.Change(func(tx *nftables.Conn) error {
			tx.FlushChain(b.Chain)
			for _, r := range b.Rules {
				tx.AddRule(&nftables.Rule{Table: b.Table, Chain: b.Chain, Exprs: r})
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("rules of chain %s %s: %w", b.Table.Name, b.Name, err)
		}
	}
	return nil
}

// Drop removes tables with all their content. It is no error when they do not exist. The agent and the supervisor
// both call it at the end of a lease, so a table may disappear meanwhile; then Drop lists the tables again.
func (c *Conn) Drop(t Tables) (err error) {
	for range MaxAttempts {
		err = c.Change(func(tx *nftables.Conn) error {
			for _, s := range t.Markers {
				there, err := hasOwnTable(tx, s)
				if err != nil {
					return err
				}
				if there {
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

// hasOwnTable reports whether the table of a set exists. A table without the set is an error, because it belongs to somebody
// else.
func hasOwnTable(tx *nftables.Conn, s *nftables.Set) (bool, error) {
	tables, err := tx.ListTablesOfFamily(s.Table.Family)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(tables, func(x *nftables.Table) bool { return x.Name == s.Table.Name }) {
		return false, nil
	}
	if _, err := tx.GetSetByName(s.Table, s.Name); err != nil {
		return false, fmt.Errorf("there is a table %q that is not had's: rename it: %w", s.Table.Name, err)
	}
	return true, nil
}
