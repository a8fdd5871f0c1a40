//go:build year

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
	"hacluster/test/year"
)

const (
	yearOrderTime  = 500 * time.Millisecond // the most that the application needs for a form
	yearUploadSize = 20_000
	// handshakeLimit is how long Chromium and Firefox wait for a TLS handshake.
	handshakeLimit = 30 * time.Second
)

// A yearUser submits one form after another, every fifth with an upload, and logs in again after a logout.
type yearUser struct {
	*browser
	ledger *lab.Ledger

	lost            time.Duration
	logouts, failed int
	uploads         []int // The numbers of the confirmed orders that had one.
	err             error // The result of the latest request.
}

func (s *yearSite) logInUser() yearUser {
	user := yearUser{browser: s.logInAt(s.VIP.Addr().String()), ledger: s.ledger}
	user.CloseIdleConnections()
	user.Timeout, user.Transport = lab.Patience, &http.Transport{DialTLSContext: s.dialLikeBrowser}
	return user
}

// browse makes one last request after ctx is done, which reveals a lost session.
func (u *yearUser) browse(ctx context.Context, pageDelay *atomic.Int64) {
	defer u.CloseIdleConnections()
	isLoggedIn := true
	for isLast := false; !isLast; clock.Sleep(ctx, year.ThinkTime) {
		isLast = ctx.Err() != nil
		began, delayBefore := time.Now(), pageDelay.Load()
		var status int
		var err error
		if isLoggedIn {
			if status, err = u.submitForm(); status == http.StatusUnauthorized {
				u.logouts++
				isLoggedIn = false
			}
		}
		if !isLoggedIn {
			status, err = u.open("login")
			isLoggedIn = status == http.StatusOK
		}

		if u.err = expectStatusOK(status, err); u.err != nil {
			u.failed++
		}
		u.lost += year.LostTime(u.err == nil, time.Since(began), time.Duration(max(delayBefore, pageDelay.Load())))
	}
}

func (u *yearUser) submitForm() (status int, err error) {
	var upload []byte
	if rand.N(5) == 0 {
		upload = make([]byte, yearUploadSize)
	}
	number, query := u.ledger.NewOrder("users", yearOrderTime)
	err = lab.PostOrder(context.Background(), &u.Client, protectedURL+"session?"+query, upload)
	u.ledger.RecordResult(number, err)

	if status, isStatus := errors.AsType[lab.StatusError](err); isStatus {
		return int(status), nil
	}
	if err != nil {
		return 0, err
	}
	if upload != nil {
		u.uploads = append(u.uploads, number)
	}
	return http.StatusOK, nil
}

func (s *yearSite) countLostUploads(user yearUser) (lost int) {
	defer user.CloseIdleConnections()
	for _, number := range user.uploads {
		status, err := user.open(fmt.Sprintf("upload?number=%d&size=%d", number, yearUploadSize))
		if status == http.StatusNotFound {
			lost++
		} else {
			s.must(expectStatusOK(status, err))
		}
	}
	return lost
}

// unknownECHConfig is an ECHConfigList (RFC 9849) for the name app.example, with a key that no server has.
var unknownECHConfig = bytes.Join([][]byte{
	{0, 62, 0xfe, 0x0d, 0, 58, 1, 0, 0x20, 0, 32}, bytes.Repeat([]byte{9}, 32), {0, 4, 0, 1, 0, 1, 0, 11}, []byte("app.example"), {0, 0},
}, nil)

// dialLikeBrowser has the limits of a browser on Windows, and tries once more if the server closes during the handshake.
//
// The ClientHello of a browser has the extension ECH. Go sends that only with a key, and fails when the server rejects the key.
// A plain handshake follows that rejection.
func (s *yearSite) dialLikeBrowser(ctx context.Context, _, _ string) (net.Conn, error) {
	handshake := func(config *tls.Config) (_ net.Conn, err error) {
		var conn net.Conn
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout("tcp", netip.AddrPortFrom(s.VIP.Addr(), 8443).String(), lab.ConnectLimit)
			return err
		})
		if err != nil {
			return nil, err
		}

		ctx, cancel := context.WithTimeout(ctx, handshakeLimit)
		defer cancel()
		config.ServerName, config.InsecureSkipVerify = "app.example", true
		secure := tls.Client(conn, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secure, nil
	}

	for attempt := 1; ; attempt++ {
		_, err := handshake(&tls.Config{EncryptedClientHelloConfigList: unknownECHConfig,
			EncryptedClientHelloRejectionVerify: func(tls.ConnectionState) error { return nil }})
		if _, isRejected := errors.AsType[*tls.ECHRejectionError](err); isRejected {
			return handshake(&tls.Config{})
		}
		if isClosed := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF); !isClosed || attempt == 2 {
			return nil, err
		}
	}
}
