package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/netip"
	"net/smtp"
	"net/textproto"
	"os"
	"strings"
	"time"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

var roots = secret.SystemRoots // tests have others

// mail sends the message by SMTP (RFC 5321).
func (r Receiver) mail(ctx context.Context, m Message, secrets map[string]string) (answer string, err error) {
	host, _, err := net.SplitHostPort(r.Mail.Server)
	if err != nil {
		return "", err
	}
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", r.Mail.Server)
	if err != nil {
		return "", err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })() // also when the node ends
	var conn net.Conn = limited{raw, io.LimitReader(raw, mostRead)}
	secure := &tls.Config{ServerName: host, RootCAs: roots()}
	if r.Mail.Encryption == TLS {
		conn = tls.Client(conn, secure)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return "", fmt.Errorf("greeting of %s: %w", r.Mail.Server, err)
	}
	name, _ := os.Hostname()
	if err := c.Hello(ownName(name, raw.LocalAddr().(*net.TCPAddr).AddrPort().Addr())); err != nil {
		return "", fmt.Errorf("greeting %s: %w", r.Mail.Server, err)
	}
	if err := r.open(c, secure, secrets[PasswordSecret]); err != nil {
		return "", fmt.Errorf("%s: %w", r.Mail.Server, err)
	}
	answer, err = r.deliver(c, m)
	if err != nil {
		return "", fmt.Errorf("%s: %w", r.Mail.Server, err)
	}
	_ = c.Quit() // it has been taken already
	return answer, nil
}

// mostRead is how many bytes a mail server may send in all, and a web server before its body. Package smtp keeps a line
// of any length in memory.
const mostRead = 256 << 10

// limited is a connection that ends when its reader does.
type limited struct {
	net.Conn
	from io.Reader
}

func (l limited) Read(p []byte) (int, error) { return l.from.Read(p) }

// ownName is how this machine calls itself: by its full name, or else by its address (RFC 5321, 4.1.1.1). Many servers
// refuse "localhost" and names without a domain.
func ownName(host string, own netip.Addr) string {
	switch own = own.Unmap().WithZone(""); {
	case strings.Contains(host, ".") && !strings.HasPrefix(host, "localhost"):
		return host
	case own.Is6():
		return "[IPv6:" + own.String() + "]"
	}
	return "[" + own.String() + "]"
}

// open encrypts the connection and logs in.
func (r Receiver) open(c *smtp.Client, secure *tls.Config, password string) error {
	if r.Mail.Encryption == StartTLS {
		if ok, _ := c.Extension("STARTTLS"); !ok {
			return errors.New(`the server offers no STARTTLS: use encryption = "tls" with its port for that, mostly 465`)
		}
		if err := c.StartTLS(secure); err != nil {
			return fmt.Errorf("STARTTLS: %w", err)
		}
	}
	if r.Mail.Username == "" {
		return nil
	}
	_, offered := c.Extension("AUTH")
	var auth smtp.Auth = login{r.Mail.Username, password}
	if strings.Contains(" "+offered+" ", " PLAIN ") {
		auth = smtp.PlainAuth("", r.Mail.Username, password, secure.ServerName)
	}
	if err := c.Auth(auth); err != nil {
		code := base64.StdEncoding.EncodeToString // the server may repeat what it was sent
		return errors.New(secret.RedactKnown("logging in: "+err.Error(), map[string]string{PasswordSecret: code([]byte(password)),
			"login": code([]byte("\x00" + r.Mail.Username + "\x00" + password))}))
	}
	return nil
}

// deliver hands the letter over. It does not use smtp.Client.Data, which keeps the answer for itself.
func (r Receiver) deliver(c *smtp.Client, m Message) (string, error) {
	if err := c.Mail(r.Mail.From); err != nil {
		return "", fmt.Errorf("sender %s: %w", r.Mail.From, err)
	}
	var absent []error // a mailbox that is gone or full must not keep the others from knowing
	for _, to := range r.Mail.To {
		if err := c.Rcpt(to); err != nil {
			err = fmt.Errorf("recipient %s: %w", to, err)
			if absent = append(absent, err); !errors.As(err, new(*textproto.Error)) ||
				len(absent) == len(r.Mail.To) {
				return "", err
			}
		}
	}
	id, err := c.Text.Cmd("DATA")
	if err != nil {
		return "", err
	}
	c.Text.StartResponse(id)
	defer c.Text.EndResponse(id)
	if _, _, err := c.Text.ReadResponse(354); err != nil {
		return "", err
	}
	w := c.Text.DotWriter()
	_, err = w.Write(r.letter(m))
	if err := errors.Join(err, w.Close()); err != nil {
		return "", err
	}
	code, text, err := c.Text.ReadResponse(250)
	if final(err) {
		return "", refused{err}
	}
	answer := fmt.Sprintf("%d %s", code, text)
	if len(absent) > 0 {
		answer = fmt.Sprintf("NOT to all: %v; %s", errors.Join(absent...), answer)
	}
	return answer, err
}

// final reports an answer that another try does not change.
func final(err error) bool {
	var no *textproto.Error
	return errors.As(err, &no) && no.Code/100 == 5
}

// letter is the message with its header (RFC 5322).
func (r Receiver) letter(m Message) []byte {
	var b bytes.Buffer
	header := func(name, value string) { fmt.Fprintf(&b, "%s: %s\r\n", name, text.OneLine(value)) }
	header("From", r.Mail.From)
	header("To", strings.Join(r.Mail.To, ", "))
	header("Subject", mime.QEncoding.Encode("utf-8", text.OneLine(m.Title)))
	header("Date", m.Time.Format(time.RFC1123Z))
	header("Message-ID", r.messageID(m))
	header("Auto-Submitted", "auto-generated") // RFC 3834: no absence notes
	header("MIME-Version", "1.0")
	header("Content-Type", "text/plain; charset=utf-8")
	header("Content-Transfer-Encoding", "quoted-printable")
	b.WriteString("\r\n")
	q := quotedprintable.NewWriter(&b)
	_, _ = q.Write([]byte(m.Text)) // memory does not fail
	_ = q.Close()
	return b.Bytes()
}

// messageID is the same each time a message is sent, so that mail programs show it once.
func (r Receiver) messageID(m Message) string {
	number := fmt.Sprint(m.Event)
	if m.Event == 0 {
		number = fmt.Sprintf("%s.%d", m.By, m.Time.UnixNano())
	}
	return fmt.Sprintf("<%s.%s.%s@%s.had>", m.Kind, number, r.Name, m.Cluster)
}

// login is AUTH LOGIN, which some servers offer instead of PLAIN.
type login struct{ username, password string }

func (l login) Start(s *smtp.ServerInfo) (string, []byte, error) {
	if !s.TLS {
		return "", nil, errors.New("the connection is not encrypted, so no password is sent")
	}
	return "LOGIN", nil, nil
}

func (l login) Next(asked []byte, more bool) ([]byte, error) {
	switch question := strings.ToLower(string(asked)); {
	case !more:
		return nil, nil
	case strings.HasPrefix(question, "user"):
		return []byte(l.username), nil
	case strings.HasPrefix(question, "pass"):
		return []byte(l.password), nil
	}
	return nil, errors.New("the server asks for something unknown")
}
