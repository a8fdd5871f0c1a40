//go:build integration

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"time"
)

// A siteBrowser is a user on the client machine. It keeps cookies and follows redirects.
type siteBrowser struct{ client *http.Client }

// newBrowser returns a browser for which every host name resolves to the virtual IP.
func (s *tomcatSite) newBrowser() siteBrowser { return s.newBrowserAt(s.VIP.Addr().String()) }

// newBrowserAt returns a browser for which every host name resolves to addr.
func (s *tomcatSite) newBrowserAt(addr string) siteBrowser {
	transport := s.transportTo(addr)
	transport.DisableKeepAlives = true
	jar, _ := cookiejar.New(nil) // New cannot fail.
	return siteBrowser{&http.Client{Timeout: time.Minute, Jar: jar, Transport: transport}}
}

// transportTo connects from the client machine to addr, whatever the host of a URL is. It accepts any certificate.
func (s *tomcatSite) transportTo(addr string) *http.Transport {
	dial := func(_ context.Context, network, hostPort string) (conn net.Conn, err error) {
		_, port, _ := net.SplitHostPort(hostPort)
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout(network, net.JoinHostPort(addr, port), 3*time.Second)
			return err
		})
		return conn, err
	}
	return &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
}

func (b siteBrowser) get(url string) (string, error) { return b.send(http.MethodGet, url, "", nil) }

// send returns the body of the response. Any status but 200 is an error.
func (b siteBrowser) send(method, url, contentType string, body io.Reader) (string, error) {
	req, err := http.NewRequest(method, url, body)
	if err != nil {
		return "", err
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}

	resp, err := b.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	page, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s: %.200q", method, url, resp.Status, page)
	}
	return string(page), err
}
