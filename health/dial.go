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
)

// classifiedError is a network error with the outcome that it proves.
type classifiedError struct {
	outcome Outcome
	err     error
}

func (f *classifiedError) Error() string { return f.err.Error() }
func (f *classifiedError) Unwrap() error { return f.err }

// dial connects to the first address of host that accepts. net.Dialer would report the error of the first address;
// dial reports the one that proves most. With "localhost" on a machine without IPv6, the first error is "cannot
// assign address" (no evidence) and the second is "connection refused" (evidence).
func (s Spec) dial(ctx context.Context, host, port string) (net.Conn, error) {
	addrs, err := resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	here := slices.ContainsFunc(addrs, isLocalAddress)
	if s.UsesOwnAddress && !here { // as when its cable is out: the default route would lead to silence, or to another machine
		return nil, &classifiedError{outcome: Skip, err: fmt.Errorf("%s is %s: %w", OwnAddress, host, errAddressNotLocal)}
	}
	if remote, ok := ctx.Value(remoteKey{}).(*atomic.Bool); ok {
		remote.Store(!here)
	}
	var worst *classifiedError
	for i, addr := range addrs {
		conn, err := dialOne(ctx, net.JoinHostPort(addr.String(), port), len(addrs)-i)
		if err == nil {
			return conn, nil
		}
		if f := classifyConnectError(err); worst == nil || evidenceRank(f.outcome) > evidenceRank(worst.outcome) {
			worst = f
		}
	}
	return nil, worst
}

var errAddressNotLocal = errors.New("no interface of this node has that address in use")

// remoteKey is that of a flag in the context of a check: dial says by it whether the host is another machine.
type remoteKey struct{}

// isLocalAddress reports whether this machine can use the address now. To bind it would prove nothing: former hosts of
// keepalived often have ip_nonlocal_bind.
func isLocalAddress(addr netip.Addr) bool {
	if addr.IsLoopback() || addr.IsUnspecified() {
		return true
	}
	if addr.Is6() { // one that is listed may be tentative (RFC 4862); a usable one is its own source (RFC 6724, rule 1)
		c, err := net.DialUDP("udp6", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 9))) // sends nothing
		if err != nil {
			return false
		}
		defer c.Close()
		return c.LocalAddr().(*net.UDPAddr).IP.Equal(addr.AsSlice())
	}
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}

// dialOne gives each address an equal share of the remaining time.
func dialOne(ctx context.Context, addr string, remainingAddrs int) (net.Conn, error) {
	if end, ok := ctx.Deadline(); ok && remainingAddrs > 1 {
		share, cancel := context.WithTimeout(ctx, time.Until(end)/time.Duration(remainingAddrs))
		defer cancel()
		ctx = share
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// resolve turns host into at least one address. A name that cannot be resolved proves nothing about the service
// behind it, so the outcome is Skip, also when the name server does not answer in time.
func resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr.Unmap()}, nil
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err == nil && len(addrs) == 0 {
		err = fmt.Errorf("no address for %q", host)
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

// evidenceRank orders the outcomes of a failed connection by how much they prove about the service.
func evidenceRank(o Outcome) int {
	switch o {
	case Timeout: // a busy service may listen at one address only, and the other one refuses
		return 2
	case Fail:
		return 1
	}
	return 0
}

// classifyConnectError classifies an error from before the peer could answer. Only an error that a peer (or its host) caused
// is evidence. All others, such as a lack of file descriptors or of a route, are faults of this node.
func classifyConnectError(err error) *classifiedError {
	switch {
	case isAny(err, peerErrors):
		return &classifiedError{outcome: Fail, err: err}
	case isTimeout(err):
		return &classifiedError{outcome: Timeout, err: err}
	}
	return &classifiedError{outcome: Skip, err: err}
}

// errWrongResponse marks an answer that is not the wanted one. Who gives it lives, and is not killed for it.
var errWrongResponse = errors.New("wrong answer")

// classifyError turns an error on an open connection into an answer. The peer is responsible for it, unless the fault is
// known to be ours. What is not known otherwise is Fail: the service is dead.
func classifyError(err error) Observation {
	var f *classifiedError
	var roots x509.SystemRootsError
	var untrusted *tls.CertificateVerificationError
	var op *net.OpError
	// An alert of TLS in either direction, as when the server wants a client's certificate.
	alert := errors.As(err, &op) && (op.Op == "remote error" || op.Op == "local error")
	switch {
	case errors.As(err, &f):
		return Observation{Outcome: f.outcome, Detail: f.Error(), Broken: errors.Is(f, errAddressNotLocal)}
	case isTimeout(err):
		return observef(Timeout, "no answer in time")
	case isAny(err, localErrors), errors.As(err, &roots), errors.Is(err, context.Canceled):
		return observef(Skip, "%v", err)
	case errors.Is(err, errWrongResponse), errors.As(err, &untrusted), errors.As(err, new(tls.RecordHeaderError)), alert:
		return observef(Wrong, "%v", err)
	}
	return observef(Fail, "%v", err)
}

// wrongResponse marks an error within an answer as a wrong answer, also its early end: Tomcat breaks a page off that loses
// its database after the first 8 KB. A server that has died refuses the next check. A timeout stays one; see judge.
func wrongResponse(err error) error { return fmt.Errorf("%w: %w", errWrongResponse, err) }

// wrongResponseOrTimeout is malformed, unless the time is up: the library takes half a line for a wrong one.
func wrongResponseOrTimeout(ctx context.Context, err error) error {
	if end, limited := ctx.Deadline(); limited && !time.Now().Before(end) {
		return context.DeadlineExceeded
	}
	return wrongResponse(err)
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		isAny(err, timeoutErrors) || (errors.As(err, &ne) && ne.Timeout())
}

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(t error) bool { return errors.Is(err, t) })
}

// deadlined is implemented by connections and by socket files.
type deadlined interface{ SetDeadline(t time.Time) error }

// bindDeadline ends all reads and writes of c when ctx ends, for whatever reason. Call the returned function when done.
func bindDeadline(ctx context.Context, c deadlined) (release func()) {
	if end, ok := ctx.Deadline(); ok {
		// The guard around the check still bounds a connection that does not support deadlines.
		_ = c.SetDeadline(end)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	return func() { stop() }
}
