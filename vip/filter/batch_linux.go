package filter

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// maxBatchAddrs is the greatest number of addresses in one transaction. Each address takes up to 540 bytes, and the
// kernel refuses a message that is longer than the send buffer of the socket (EMSGSIZE): 208 KiB unless
// net.core.wmem_default was changed.
//
//safeguard:gate-one-message
const maxBatchAddrs = 200

// batch is an atomic nftables transaction that changes set elements.
//
// It must be built and sent within ticketTimeout, even on an overloaded node, or the node loses its VIPs. So
// it is encoded in place and needs only three system calls. google/nftables starts a goroutine for each
// reply, and the attribute encoder of mdlayher/netlink allocates several times for each of up to 3,400
// elements.
type batch struct {
	buf         []byte
	lastMessage int // offset in buf of the last message that changes elements
}

func newBatch() *batch {
	c := &batch{}
	c.addDelimiter(unix.NFNL_MSG_BATCH_BEGIN)
	return c
}

// beginMessage appends a netlink header and struct nfgenmsg, and returns their offset. The caller sets the
// length.
func (c *batch) beginMessage(kind, flags uint16, family byte, resource uint16) int {
	at := len(c.buf)
	c.buf = append(c.buf, make([]byte, unix.SizeofNlMsghdr)...)
	binary.NativeEndian.PutUint16(c.buf[at+4:], kind)
	binary.NativeEndian.PutUint16(c.buf[at+6:], flags|unix.NLM_F_REQUEST)
	c.buf = append(c.buf, family, unix.NFNETLINK_V0)
	c.buf = binary.BigEndian.AppendUint16(c.buf, resource)
	return at
}

// addDelimiter appends the message that begins or ends the transaction.
func (c *batch) addDelimiter(kind uint16) {
	at := c.beginMessage(kind, 0, unix.AF_UNSPEC, unix.NFNL_SUBSYS_NFTABLES)
	binary.NativeEndian.PutUint32(c.buf[at:], uint32(len(c.buf)-at))
}

// beginAttr appends an attribute header and returns its offset for endAttr.
func (c *batch) beginAttr(kind uint16) int {
	at := len(c.buf)
	c.buf = append(c.buf, 0, 0, 0, 0)
	binary.NativeEndian.PutUint16(c.buf[at+2:], kind)
	return at
}

func (c *batch) endAttr(at int) {
	binary.NativeEndian.PutUint16(c.buf[at:], uint16(len(c.buf)-at))
	for len(c.buf)%unix.NLA_ALIGNTO != 0 {
		c.buf = append(c.buf, 0)
	}
}

func (c *batch) addAttr(kind uint16, value ...byte) {
	at := c.beginAttr(kind)
	c.buf = append(c.buf, value...)
	c.endAttr(at)
}

func (c *batch) addElementsMessage(kind, flags uint16, s *nftables.Set, elems []nftables.SetElement) error {
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	c.lastMessage = c.beginMessage(subsystem|kind, flags, byte(s.Table.Family), 0)
	c.addAttr(unix.NFTA_SET_ELEM_LIST_TABLE, append([]byte(s.Table.Name), 0)...)
	c.addAttr(unix.NFTA_SET_ELEM_LIST_SET, append([]byte(s.Name), 0)...)
	list := c.beginAttr(unix.NFTA_SET_ELEM_LIST_ELEMENTS | unix.NLA_F_NESTED)
	for _, e := range elems {
		item := c.beginAttr(unix.NFTA_LIST_ELEM | unix.NLA_F_NESTED)
		key := c.beginAttr(unix.NFTA_SET_ELEM_KEY | unix.NLA_F_NESTED)
		c.addAttr(unix.NFTA_DATA_VALUE, e.Key...)
		c.endAttr(key)
		if ms := e.Timeout.Milliseconds(); s.HasTimeout && ms > 0 {
			c.addAttr(unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, uint64(ms))...)
		}
		c.endAttr(item)
	}
	if len(c.buf)-list > 1<<16-1 {
		return fmt.Errorf("set %s: %d elements do not fit into one message", s.Name, len(elems))
	}
	c.endAttr(list)
	binary.NativeEndian.PutUint32(c.buf[c.lastMessage:], uint32(len(c.buf)-c.lastMessage))
	return nil
}

// SetAddElements adds the elements that do not exist yet.
func (c *batch) SetAddElements(s *nftables.Set, elems []nftables.SetElement) error {
	return c.addElementsMessage(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, s, elems)
}

// SetDeleteElements deletes elements. If one does not exist, the whole transaction fails with ENOENT.
func (c *batch) SetDeleteElements(s *nftables.Set, elems []nftables.SetElement) error {
	return c.addElementsMessage(unix.NFT_MSG_DELSETELEM, 0, s, elems)
}

// commit sends the transaction and returns its result. The caller holds f.mu.
func (f *Filter) commit(c *batch) error {
	c.addDelimiter(unix.NFNL_MSG_BATCH_END)
	if f.sock == nil {
		s, err := f.ns.Open(unix.NETLINK_NETFILTER)
		if err != nil {
			return err
		}
		f.sock = s
	}
	err := transact(f.sock, c)
	if err != nil {
		err = errors.Join(err, f.closeSocket()) // unread replies may remain in the socket
	}
	return err
}

// transact sends a complete batch. The kernel processes it within the system call and reports each failed
// message. Only the last change requests an acknowledgment, which confirms the whole batch.
func transact(s *nl.Socket, c *batch) error {
	s.Seq++
	flags := c.buf[c.lastMessage+6:]
	binary.NativeEndian.PutUint16(flags, binary.NativeEndian.Uint16(flags)|unix.NLM_F_ACK)
	binary.NativeEndian.PutUint32(c.buf[c.lastMessage+8:], s.Seq)
	if err := s.Send(c.buf); err != nil {
		return err
	}
	through := false
	var errs []error
	for {
		b, err := s.Answer()
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err == nil {
			err = nl.EachMessage(b, func(h nl.Header, data []byte) error {
				if h.Kind == unix.NLMSG_ERROR {
					err := nl.AckError(h.Flags, data)
					through = through || err == nil && h.Seq == s.Seq
					errs = append(errs, err)
				}
				return nil
			})
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(errs...); err != nil || through {
		return err
	}
	return errors.New("the kernel gave no answer to a transaction")
}
