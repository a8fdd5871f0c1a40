package notify

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/secret"
)

// fakeSMTPServer implements just enough SMTP to accept a message.
type fakeSMTPServer struct {
	net.Listener
	secure *tls.Config
	auth   string // The offered AUTH mechanisms.
	refuse string // Commands with this prefix are rejected with 550.
	full   bool   // Reject with 452 instead.

	confirm func(letter string) string // If set, it returns the reply to a complete message.
	replies map[string]string          // Other replies, by verb.

	mu     sync.Mutex
	lines  []string
	letter string
}

func newFakeSMTPServer(t *testing.T, encryption Encryption) *fakeSMTPServer {
	t.Helper()
	web := httptest.NewUnstartedServer(nil) // Only its certificate is used.
	web.StartTLS()
	t.Cleanup(web.Close)
	p := &fakeSMTPServer{secure: &tls.Config{Certificates: web.TLS.Certificates}, auth: "PLAIN LOGIN"}
	pool := x509.NewCertPool()
	pool.AddCert(web.Certificate())
	rootCAs = func() *x509.CertPool { return pool }
	t.Cleanup(func() { rootCAs = secret.SystemRoots })
	var err error
	if p.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	if encryption == TLS {
		p.Listener = tls.NewListener(p.Listener, p.secure)
	}
	var served sync.WaitGroup
	served.Go(func() {
		for {
			c, err := p.Accept()
			if err != nil {
				return
			}
			p.serve(c)
		}
	})
	t.Cleanup(func() {
		p.Listener.Close()
		served.Wait()
	})
	return p
}

func (p *fakeSMTPServer) serve(c net.Conn) {
	defer func() { c.Close() }()
	in := bufio.NewReader(c)
	say := func(s string) { io.WriteString(c, s+"\r\n") }
	say("220 office")
	for secured := false; ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSpace(line)
		p.mu.Lock()
		p.lines = append(p.lines, line)
		refuse := p.refuse
		p.mu.Unlock()
		verb, _, _ := strings.Cut(line, " ")
		switch {
		case p.replies[verb] != "":
			say(p.replies[verb])
		case refuse == verb && verb == "AUTH":
			say("535 bad " + line)
		case refuse != "" && strings.HasPrefix(line, refuse):
			if p.full {
				say("452 over quota")
			} else {
				say("550 no")
			}
		case verb == "EHLO" && !strings.ContainsAny(line, ".["):
			say("504 need fully-qualified hostname")
		case verb == "EHLO" && secured:
			say("250-office\r\n250 AUTH " + p.auth)
		case verb == "EHLO":
			say("250-office\r\n250-AUTH " + p.auth + "\r\n250 STARTTLS")
		case verb == "STARTTLS":
			say("220 go on")
			c, secured = tls.Server(c, p.secure), true
			in = bufio.NewReader(c)
		case verb == "AUTH" && strings.HasPrefix(line, "AUTH LOGIN"):
			say("334 VXNlcm5hbWU6") // Username:
			name, _ := in.ReadString('\n')
			say("334 UGFzc3dvcmQ6")
			word, _ := in.ReadString('\n')
			p.mu.Lock()
			p.lines = append(p.lines, strings.TrimSpace(name), strings.TrimSpace(word))
			p.mu.Unlock()
			say("235 welcome")
		case verb == "AUTH":
			say("235 welcome")
		case verb == "DATA":
			say("354 write")
			text := ""
			for !strings.HasSuffix(text, "\r\n.\r\n") {
				more, err := in.ReadString('\n')
				text += more
				if err != nil {
					return
				}
			}
			p.mu.Lock()
			p.letter = strings.ReplaceAll(strings.TrimSuffix(text, ".\r\n"), "\n..", "\n.")
			p.mu.Unlock()
			if refuse == "." {
				say("554 spam")
				continue
			}
			if p.confirm != nil {
				say(p.confirm(text))
				continue
			}
			say("250 queued as 7")
		case verb == "QUIT":
			say("221 bye")
			return
		default:
			say("250 ok")
		}
	}
}

// takeCommands returns and clears the lines received so far.
func (p *fakeSMTPServer) takeCommands() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := strings.Join(p.lines, "|")
	p.lines = nil
	return all
}

func TestMailEncryptionAndLogin(t *testing.T) {
	for _, encryption := range Encryptions {
		t.Run(string(encryption), func(t *testing.T) {
			p := newFakeSMTPServer(t, encryption)
			r := Receiver{Name: "ops", Type: Mail, Timeout: time.Minute, Secrets: map[string]string{
				PasswordSecret: writeSecret(t, "s3cret")}, Mail: MailConfig{Server: p.Addr().String(), Encryption: encryption,
				From: "had@example.org", To: []string{"a@example.org", "b@example.org"}}}
			if encryption != Plain {
				r.Mail.Username = "had"
			}
			m := sampleMessage()
			m.Title, m.Text = "idm: Störung\nBcc: evil@example.org", "Ä\n.\nend\n"
			response, err := r.send(t.Context(), m)
			if err != nil || response != "250 queued as 7" {
				t.Fatalf("unexpected response %q or error %v", response, err)
			}
			said := p.takeCommands()
			if !strings.Contains(said, "MAIL FROM:<had@example.org>|RCPT TO:<a@example.org>|RCPT TO:<b@example.org>|DATA") ||
				strings.Contains(said, "STARTTLS") != (encryption == StartTLS) ||
				strings.Contains(said, "AUTH PLAIN") != (encryption != Plain) {
				t.Error(said)
			}
			got, err := mail.ReadMessage(strings.NewReader(p.letter))
			if err != nil {
				t.Fatal(err)
			}
			subject, _ := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
			text, _ := io.ReadAll(quotedprintable.NewReader(got.Body))
			if subject != "idm: Störung Bcc: evil@example.org" || got.Header.Get("Bcc") != "" ||
				strings.ReplaceAll(string(text), "\r\n", "\n") != "Ä\n.\nend\n" ||
				got.Header.Get("Message-ID") != "<failover.14.1797822730000000000.ops@idm.had>" {
				t.Errorf("%q %q %v", subject, text, got.Header)
			}
		})
	}
}

func TestMailRejections(t *testing.T) {
	p := newFakeSMTPServer(t, StartTLS)
	r := Receiver{Name: "ops", Type: Mail, Timeout: time.Minute, Secrets: map[string]string{
		PasswordSecret: writeSecret(t, "s3cret")}, Mail: MailConfig{Server: p.Addr().String(), Encryption: StartTLS, Username: "had",
		From: "had@example.org", To: []string{"a@example.org"}}}
	p.auth = "LOGIN XOAUTH2"
	if _, err := r.send(t.Context(), sampleMessage()); err != nil || !strings.Contains(p.takeCommands(), "aGFk|czNjcmV0") {
		t.Errorf("AUTH LOGIN: %v", err)
	}
	for refuse, gone := range map[string]bool{"AUTH": false, "RCPT": false, ".": true} {
		p.mu.Lock()
		p.refuse, p.auth = refuse, "PLAIN"
		p.mu.Unlock()
		_, err := r.send(t.Context(), sampleMessage())
		if err == nil || errors.As(err, &rejectedError{}) != gone || strings.Contains(err.Error(), "s3cret") ||
			strings.Contains(err.Error(), "AGhhZABzM2NyZXQ=") { // The credentials in base64.
			t.Errorf("%s is refused: %v", refuse, err)
		}
	}
	r.Mail.To = append(r.Mail.To, "b@example.org")
	for _, gone := range r.Mail.To { // One rejected recipient must not block the others.
		p.mu.Lock()
		p.refuse, p.letter, p.full = "RCPT TO:<"+gone, "", gone[0] == 'b'
		p.mu.Unlock()
		if response, err := r.send(t.Context(), sampleMessage()); err != nil || !strings.Contains(response, gone) || p.letter == "" {
			t.Errorf("%s is refused: %q, %v", gone, response, err)
		}
	}
	rootCAs = secret.SystemRoots
	if _, err := r.send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("untrusted server: got %v, want a certificate error", err)
	}
}

func TestHeloName(t *testing.T) {
	for _, c := range [][3]string{{"n1.example.org", "10.0.0.1", "n1.example.org"},
		{"n1", "::ffff:10.0.0.1", "[10.0.0.1]"}, {"localhost.localdomain", "fd00::1", "[IPv6:fd00::1]"}} {
		if got := heloName(c[0], netip.MustParseAddr(c[1])); got != c[2] {
			t.Errorf("%s at %s: %s", c[0], c[1], got)
		}
	}
}

// The greeting arrives before TLS has authenticated the server.
func TestSMTPGreetingIsBounded(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const offered = 64 << 20 // Far more than the socket buffers hold.
	taken := make(chan int, 1)
	go func() {
		n := 0
		if c, err := l.Accept(); err == nil {
			n, _ = c.Write([]byte("220 " + strings.Repeat("a", offered)))
			c.Close()
		}
		taken <- n
	}()
	r := Receiver{Type: Mail, Timeout: time.Minute, Mail: MailConfig{Server: l.Addr().String(), Encryption: StartTLS}}
	if _, err := r.send(t.Context(), sampleMessage()); err == nil || <-taken >= offered {
		t.Errorf("the greeting was read without a limit: %v", err)
	}
}
