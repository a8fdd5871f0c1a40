package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/base/netutil"
)

// classifiedError is an error whose outcome is already known. classifyError passes that outcome through.
type classifiedError struct {
	outcome Outcome
	err     error
}

func (e *classifiedError) Error() string { return e.err.Error() }
func (e *classifiedError) Unwrap() error { return e.err }

// dial connects to the first address of host that accepts the connection.
//
// If all addresses fail, dial returns the error that says most about the service, whereas net.Dialer would
// return the first. For example, "localhost" on a machine without IPv6 yields "cannot assign address", which
// is a local problem, and then "connection refused", which shows that the service is down.
func (s Spec) dial(ctx context.Context, host, port string) (net.Conn, error) {
	addrs, err := resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	isLocal := slices.ContainsFunc(addrs, isLocalAddress)
	if s.UsesOwnAddress && !isLocal {
		// The node has lost its address, for example because its link is down. The connection would follow the
		// default route and time out, or reach another machine.
		return nil, &classifiedError{outcome: Skip, err: fmt.Errorf("cannot connect to %s (%s): %w",
			OwnAddress, host, errAddressNotLocal)}
	}
	if remote, ok := ctx.Value(remoteKey{}).(*atomic.Bool); ok {
		remote.Store(!isLocal)
	}
	var strongest *classifiedError
	for i, addr := range addrs {
		conn, err := dialOne(ctx, net.JoinHostPort(addr.String(), port), len(addrs)-i)
		if err == nil {
			return conn, nil
		}
		if f := classifyConnectError(err); strongest == nil || evidenceRank(f.outcome) > evidenceRank(strongest.outcome) {
			strongest = f
		}
	}
	return nil, strongest
}

var errAddressNotLocal = errors.New("the address is not active on any interface of this node")

// remoteKey is the context key of an *atomic.Bool in which dial records whether the target is another
// machine.
type remoteKey struct{}

// isLocalAddress reports whether addr is currently a usable address of this machine. Binding to addr would
// not show that, because hosts that used to run keepalived often have ip_nonlocal_bind set.
func isLocalAddress(addr netip.Addr) bool {
	if addr.IsLoopback() || addr.IsUnspecified() {
		return true
	}
	if addr.Is6() {
		// A listed IPv6 address may still be tentative (RFC 4862). The kernel selects a usable address as the source
		// for itself (RFC 6724, rule 1).
		c, err := net.DialUDP("udp6", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 9))) // This sends no packet.
		if err != nil {
			return false
		}
		defer c.Close()
		return c.LocalAddr().(*net.UDPAddr).IP.Equal(addr.AsSlice())
	}
	own, err := netutil.LocalAddresses()
	if err != nil {
		return true // Most probes target this machine.
	}
	return slices.Contains(own, addr)
}

// dialOne connects to addr. It uses only an equal share of the time until the deadline, so that each of the
// remainingAddrs, which include addr, gets a chance.
func dialOne(ctx context.Context, addr string, remainingAddrs int) (net.Conn, error) {
	if end, ok := ctx.Deadline(); ok && remainingAddrs > 1 {
		share, cancel := context.WithTimeout(ctx, time.Until(end)/time.Duration(remainingAddrs))
		defer cancel()
		ctx = share
	}
	d := net.Dialer{Control: netutil.FailFastIfLocal}
	return d.DialContext(ctx, "tcp", addr)
}

// resolve returns at least one address for host. A DNS failure or timeout says nothing about the service, so
// the error has the outcome Skip.
func resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr.Unmap()}, nil
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err == nil && len(addrs) == 0 {
		err = fmt.Errorf("no IP address found for %q", host)
	}
	if err != nil {
		return nil, &classifiedError{outcome: Skip, err: fmt.Errorf("resolving %q: %w", host, err)}
	}
	const maxAddrs = 8
	addrs = addrs[:min(len(addrs), maxAddrs)]
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	return addrs, nil
}

// evidenceRank orders the outcomes of failed connection attempts by how much they say about the service.
func evidenceRank(o Outcome) int {
	switch o {
	case Timeout: // A busy service may listen on only one address, while the others refuse.
		return 2
	case Fail:
		return 1
	}
	return 0
}

// classifyConnectError classifies an error that occurred before the connection was established. Only errors
// caused by the peer or its host count against the service. All others, such as a missing route or a lack of
// file descriptors, are problems of this node.
func classifyConnectError(err error) *classifiedError {
	switch {
	case isAny(err, peerErrors):
		return &classifiedError{outcome: Fail, err: err}
	case isTimeout(err):
		return &classifiedError{outcome: Timeout, err: err}
	}
	return &classifiedError{outcome: Skip, err: err}
}

// errWrongResponse marks an unexpected response. A service that responds is alive and is not killed.
var errWrongResponse = errors.New("unexpected response")

// classifyError turns an error from dial or from an open connection into an observation. Errors that are not
// known to be timeouts, local problems or wrong responses have the outcome Fail.
func classifyError(err error) Observation {
	if known, ok := errors.AsType[*classifiedError](err); ok {
		return Observation{Outcome: known.outcome, Detail: known.Error(),
			Broken: errors.Is(known, errAddressNotLocal) || errors.Is(known, errClientCertificateUnusable)}
	}
	_, noSystemRoots := errors.AsType[x509.SystemRootsError](err)
	switch {
	case isTimeout(err):
		return observef(Timeout, "timed out waiting for a response")
	case isAny(err, localErrors), noSystemRoots, errors.Is(err, context.Canceled):
		return observef(Skip, "%v", err)
	case errors.Is(err, errWrongResponse), isTLSError(err):
		return observef(Wrong, "%v", err)
	}
	return observef(Fail, "%v", err)
}

// isTLSError reports whether the peer responded, but one side rejected the TLS session.
func isTLSError(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	// crypto/tls reports received and sent alerts this way, for example if the server requires a client certificate.
	op, ok := errors.AsType[*net.OpError](err)
	isAlert := ok && (op.Op == "remote error" || op.Op == "local error")
	return untrusted || notTLS || isAlert
}

// wrongResponse marks an error that occurred after the response began, including a premature end. For
// example, Tomcat aborts a page that loses its database after the first 8 KB. If the server crashed instead,
// it refuses the next check. classifyError still recognizes a timeout inside the returned error.
func wrongResponse(err error) error { return fmt.Errorf("%w: %w", errWrongResponse, err) }

// wrongResponseOrTimeout is like wrongResponse, but returns a timeout if the deadline has passed. Parsers
// such as net/http report a line that was cut off by the deadline as malformed.
func wrongResponseOrTimeout(ctx context.Context, err error) error {
	if end, limited := ctx.Deadline(); limited && !time.Now().Before(end) {
		return context.DeadlineExceeded
	}
	return wrongResponse(err)
}

func isTimeout(err error) bool {
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || isAny(err, timeoutErrors)
}

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(t error) bool { return errors.Is(err, t) })
}

// bindDeadline makes all reads and writes on c fail once ctx is done. The caller must call release
// afterwards.
func bindDeadline(ctx context.Context, c net.Conn) (release func()) {
	if end, ok := ctx.Deadline(); ok {
		// If this fails, Probe.Check still enforces the timeout.
		_ = c.SetDeadline(end)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	return func() { stop() }
}
