package filter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// maxBatchAddrs limits the addresses in one transaction. Each takes up to 540 bytes, and the kernel rejects a
// transaction that exceeds the socket's send buffer (EMSGSIZE), which is 208 KiB by default.
//
//safeguard:filter-one-message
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
	b := &batch{}
	b.addDelimiter(unix.NFNL_MSG_BATCH_BEGIN)
	return b
}

// beginMessage appends a netlink header and struct nfgenmsg, and returns their offset. The caller sets the
// length.
func (b *batch) beginMessage(kind, flags uint16, family byte, resource uint16) int {
	offset := len(b.buf)
	b.buf = append(b.buf, make([]byte, unix.SizeofNlMsghdr)...)
	binary.NativeEndian.PutUint16(b.buf[offset+4:], kind)
	binary.NativeEndian.PutUint16(b.buf[offset+6:], flags|unix.NLM_F_REQUEST)
	b.buf = append(b.buf, family, unix.NFNETLINK_V0)
	b.buf = binary.BigEndian.AppendUint16(b.buf, resource)
	return offset
}

// addDelimiter appends the message that begins or ends the transaction.
func (b *batch) addDelimiter(kind uint16) {
	offset := b.beginMessage(kind, 0, unix.AF_UNSPEC, unix.NFNL_SUBSYS_NFTABLES)
	binary.NativeEndian.PutUint32(b.buf[offset:], uint32(len(b.buf)-offset))
}

// beginAttr appends an attribute header and returns its offset for endAttr.
func (b *batch) beginAttr(kind uint16) int {
	offset := len(b.buf)
	b.buf = append(b.buf, 0, 0, 0, 0)
	binary.NativeEndian.PutUint16(b.buf[offset+2:], kind)
	return offset
}

func (b *batch) endAttr(offset int) {
	binary.NativeEndian.PutUint16(b.buf[offset:], uint16(len(b.buf)-offset))
	for len(b.buf)%unix.NLA_ALIGNTO != 0 {
		b.buf = append(b.buf, 0)
	}
}

func (b *batch) addAttr(kind uint16, value ...byte) {
	offset := b.beginAttr(kind)
	b.buf = append(b.buf, value...)
	b.endAttr(offset)
}

func (b *batch) addElementsMessage(kind, flags uint16, s *nftables.Set, elems []nftables.SetElement) error {
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	b.lastMessage = b.beginMessage(subsystem|kind, flags, byte(s.Table.Family), 0)
	b.addAttr(unix.NFTA_SET_ELEM_LIST_TABLE, append([]byte(s.Table.Name), 0)...)
	b.addAttr(unix.NFTA_SET_ELEM_LIST_SET, append([]byte(s.Name), 0)...)
	list := b.beginAttr(unix.NFTA_SET_ELEM_LIST_ELEMENTS | unix.NLA_F_NESTED)
	for _, e := range elems {
		item := b.beginAttr(unix.NFTA_LIST_ELEM | unix.NLA_F_NESTED)
		key := b.beginAttr(unix.NFTA_SET_ELEM_KEY | unix.NLA_F_NESTED)
		b.addAttr(unix.NFTA_DATA_VALUE, e.Key...)
		b.endAttr(key)
		if ms := e.Timeout.Milliseconds(); s.HasTimeout && ms > 0 {
			b.addAttr(unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, uint64(ms))...)
		}
		b.endAttr(item)
	}
	if len(b.buf)-list > math.MaxUint16 {
		return fmt.Errorf("set %s: %d elements do not fit into one message", s.Name, len(elems))
	}
	b.endAttr(list)
	binary.NativeEndian.PutUint32(b.buf[b.lastMessage:], uint32(len(b.buf)-b.lastMessage))
	return nil
}

// SetAddElements adds the elements that do not exist yet.
func (b *batch) SetAddElements(s *nftables.Set, elems []nftables.SetElement) error {
	return b.addElementsMessage(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, s, elems)
}

// SetDeleteElements deletes elements. If one does not exist, the whole transaction fails with ENOENT.
func (b *batch) SetDeleteElements(s *nftables.Set, elems []nftables.SetElement) error {
	return b.addElementsMessage(unix.NFT_MSG_DELSETELEM, 0, s, elems)
}

// commit sends the transaction and returns its result. The caller holds f.mu.
func (f *Filter) commit(b *batch) error {
	b.addDelimiter(unix.NFNL_MSG_BATCH_END)
	if f.sock == nil {
		s, err := f.ns.Open(unix.NETLINK_NETFILTER)
		if err != nil {
			return err
		}
		f.sock = s
	}
	err := transact(f.sock, b)
	if err != nil {
		err = errors.Join(err, f.closeSocket()) // unread replies may remain in the socket
	}
	return err
}

// transact sends a complete batch. The kernel processes it within the system call and reports each failed
// message. Only the last change requests an acknowledgment, which confirms the whole batch.
func transact(s *nl.Socket, b *batch) error {
	lastSeq := s.NextSequence() // all other messages have the sequence number 0
	b.requestAck(lastSeq)
	if err := s.SendRaw(b.buf); err != nil {
		return err
	}
	confirmed := false
	var errs []error
	err := s.ReadQueuedAcks(func(seq uint32, result error) error {
		if result != nil {
			errs = append(errs, result)
		} else if seq == lastSeq {
			confirmed = true
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case len(errs) > 0:
		return errors.Join(errs...)
	case !confirmed:
		return errors.New("the kernel did not acknowledge the nftables transaction")
	}
	return nil
}

// requestAck sets NLM_F_ACK and a sequence number in the header of the last change.
func (b *batch) requestAck(seq uint32) {
	header := b.buf[b.lastMessage:]
	binary.NativeEndian.PutUint16(header[6:], binary.NativeEndian.Uint16(header[6:])|unix.NLM_F_ACK)
	binary.NativeEndian.PutUint32(header[8:], seq)
}
