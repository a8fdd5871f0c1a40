package nl

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nltest"
	"golang.org/x/sys/unix"
)

// message is one netlink message, padded.
func message(kind, flags uint16, seq uint32, data []byte) []byte {
	b := binary.NativeEndian.AppendUint32(nil, uint32(unix.SizeofNlMsghdr+len(data)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = binary.NativeEndian.AppendUint32(b, seq)
	b = append(append(b, 0, 0, 0, 0), data...)
	return append(b, make([]byte, -len(b)&3)...)
}

func TestEachMessage(t *testing.T) {
	two := slices.Concat(message(1, 2, 3, []byte("odd")), message(4, 5, 6, nil))
	tooLong := message(1, 0, 0, nil)
	binary.NativeEndian.PutUint32(tooLong, 17)
	small := message(1, 0, 0, nil)
	binary.NativeEndian.PutUint32(small, 15)
	stop := errors.New("stop")
	for name, x := range map[string]struct {
		b        []byte
		visitErr error
		want     int
		err      error
	}{
		"nothing":                    {},
		"two":                        {b: two, want: 2},
		"the last without its pad":   {b: message(1, 0, 0, []byte("odd"))[:19], want: 1},
		"longer than there is":       {b: tooLong, err: errTruncated},
		"shorter than its own head":  {b: small, err: errTruncated},
		"the first ends it":          {b: two, visitErr: stop, want: 1, err: stop},
		"what is left is no message": {b: append(slices.Clone(two), 1, 2, 3), want: 2},
	} {
		var got []netlink.Header
		err := eachMessage(x.b, func(m netlink.Message) error {
			got = append(got, m.Header)
			if m.Header == (netlink.Header{Length: 19, Type: 1, Flags: 2, Sequence: 3}) && string(m.Data) != "odd" {
				t.Errorf("%s: data %q", name, m.Data)
			}
			return x.visitErr
		})
		if len(got) != x.want || !errors.Is(err, x.err) {
			t.Errorf("%s: %v, %v; want %d and %v", name, got, err, x.want, x.err)
		}
	}
}

func TestAckError(t *testing.T) {
	code := func(e unix.Errno) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(-int32(e))) }
	explained := slices.Concat(code(unix.EINVAL), make([]byte, unix.SizeofNlMsghdr),
		nltest.MustMarshalAttributes([]netlink.Attribute{{Type: unix.NLMSGERR_ATTR_MSG, Data: []byte("too odd\x00")}}))
	const both = unix.NLM_F_ACK_TLVS | unix.NLM_F_CAPPED
	for name, x := range map[string]struct {
		flags netlink.HeaderFlags
		data  []byte
		is    error
		text  string
	}{
		"done":                    {data: code(0)},
		"refused":                 {data: code(unix.EPERM), is: unix.EPERM, text: unix.EPERM.Error()},
		"refused with a reason":   {flags: both, data: explained, is: unix.EINVAL, text: unix.EINVAL.Error() + " (too odd)"},
		"the reason is elsewhere": {flags: unix.NLM_F_ACK_TLVS, data: explained, is: unix.EINVAL, text: unix.EINVAL.Error()},
		"cut":                     {data: []byte{1, 2, 3}, is: errTruncated, text: errTruncated.Error()},
	} {
		err := ackError(netlink.Message{Header: netlink.Header{Flags: x.flags}, Data: x.data})
		if !errors.Is(err, x.is) || err != nil && err.Error() != x.text {
			t.Errorf("%s: %v, want %q", name, err, x.text)
		}
	}
}

func FuzzEachMessage(f *testing.F) {
	f.Add(slices.Concat(message(unix.NLMSG_ERROR, unix.NLM_F_ACK_TLVS|unix.NLM_F_CAPPED, 1, make([]byte, 40)),
		message(unix.NLMSG_DONE, 0, 2, make([]byte, 4))))
	f.Add([]byte{16, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		visited := 0
		err := eachMessage(b, func(m netlink.Message) error {
			visited += unix.SizeofNlMsghdr + len(m.Data)
			_ = ackError(m)
			return nil
		})
		if visited > len(b) || err != nil && !errors.Is(err, errTruncated) {
			t.Errorf("visited %d of %d bytes: %v", visited, len(b), err)
		}
	})
}
