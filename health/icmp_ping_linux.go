package health

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"
)

func sendEchoRequests(ctx context.Context, to netip.Addr) error {
	f, raw, err := Open(to)
	if err != nil {
		return fmt.Errorf("opening an ICMP socket to %s: %w", to, err)
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { _ = f.SetDeadline(time.Unix(1, 0)) })()
	payload := make([]byte, 16)
	_, _ = rand.Read(payload) // never fails (crypto/rand)
	packet := make([]byte, 1500)
	for seq := uint16(1); ; seq++ {
		if _, err := f.Write(Echo(to.Is6(), uint16(os.Getpid()), seq, payload)); err != nil {
			return fmt.Errorf("sending an echo request to %s: %w", to, err)
		}
		next := time.Now().Add(echoInterval)
		if end, ok := ctx.Deadline(); ok && end.Before(next) {
			next = end
		}
		if err := f.SetReadDeadline(next); err != nil {
			return err
		}
		for {
			n, err := f.Read(packet)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return fmt.Errorf("waiting for %s: %w", to, err)
			}
			for s := uint16(1); s <= seq; s++ { // a late reply to an earlier request counts
				if IsReply(packet[:n], to.Is6(), raw, s, payload) {
					return nil
				}
			}
		}
		if end, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(end) {
			return noEchoReplyError(to, int(seq))
		}
	}
}
