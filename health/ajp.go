package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"hacluster/internal/base/schema"
)

// These are the CPING (type 10) and CPONG (type 9) packets of AJP13, as defined in Tomcat's "ajpv13a"
// document. A connector that requires a secret responds to CPING without it.
var (
	cping = []byte{0x12, 0x34, 0x00, 0x01, 0x0A}
	cpong = []byte{0x41, 0x42, 0x00, 0x01, 0x09}
)

const defaultAJPPort = 8009

// KindAJP sends a CPING. An AJP connector only responds with a CPONG if one of its worker threads is free.
const KindAJP Kind = "ajp"

var ajpType = Type{
	Kind:   KindAJP,
	Source: FromService,
	Keys: []schema.Key{
		hostKey,
		{Name: "port", Type: schema.Integer(1, 65535), Default: defaultAJPPort, Example: `8010`,
			Doc: "Port of the AJP connector."},
		maxLatencyKey,
	},
	SettingsHint: "port",
	Level:        IsAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parseAJP,
	NewCheck:     func(s Spec, _ UnitStateFunc) CheckFunc { return newTCPCheck(s, checkAJP) },
}

func parseAJP(t *schema.Table, s *Spec, _ string) {
	s.Host = parseHost(t, "127.0.0.1")
	s.Port = t.Int("port", defaultAJPPort, 1, 65535)
	s.MaxLatency = parseMaxLatency(t, s.Timeout)
}

func checkAJP(_ context.Context, conn net.Conn) Observation {
	if err := PingAJP(conn); err != nil {
		return classifyError(err)
	}
	return observef(Pass, "received CPONG from %s", conn.RemoteAddr())
}

// PingAJP sends a CPING and waits for the CPONG. The caller must set a deadline on the connection.
func PingAJP(conn net.Conn) error {
	if _, err := conn.Write(cping); err != nil {
		return fmt.Errorf("sending CPING: %w", err)
	}
	if err := readCPong(conn); err != nil {
		return fmt.Errorf("waiting for the CPONG response: %w", err)
	}
	return nil
}

// readCPong reads the five bytes of a CPONG and nothing more. It stops at the first wrong byte, so that it
// does not wait for a peer that sent a partial frame of another protocol.
func readCPong(r io.Reader) error {
	got := make([]byte, 0, len(cpong))
	for len(got) < len(cpong) {
		n, err := r.Read(got[len(got):cap(got)])
		got = got[:len(got)+n]
		if !bytes.HasPrefix(cpong, got) {
			return fmt.Errorf("%w: got % x", errWrongResponse, got)
		}
		if len(got) == len(cpong) {
			break
		}
		switch {
		case err != nil && len(got) > 0:
			return wrongResponse(fmt.Errorf("response is truncated after %d bytes: %w", len(got), err))
		case errors.Is(err, io.EOF):
			return errors.New("the server closed the connection")
		case err != nil:
			return err
		}
	}
	return nil
}
