package notify

import (
	"bytes"
	"cmp"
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
	"regexp"
	"strings"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// Tests replace these functions.
var (
	rootCAs  = secret.SystemRoots
	dialMail = (&net.Dialer{}).DialContext
)

// mailReplyTimeout is how long a server may take to confirm a message, for example while it scans for viruses
// (RFC 5321, 4.5.3.2.6).
const mailReplyTimeout = 10 * time.Minute

// sendMail sends the message by SMTP (RFC 5321).
func (r Receiver) sendMail(ctx context.Context, limit *deadline, m Message, secrets map[string]string) (response string, err error) {
	host, _, err := net.SplitHostPort(r.Mail.Server)
	if err != nil {
		return "", err
	}
	raw, err := dialMail(ctx, "tcp", r.Mail.Server)
	if err != nil {
		return "", advisedError{fmt.Errorf("connecting to %s: %w", r.Mail.Server, cmp.Or(context.Cause(ctx), err)),
			"Check the key server, and that your firewall lets every node connect. Mail does not use an HTTP proxy"}
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })() // net/smtp does not support contexts.
	var conn net.Conn = limitedConn{raw, ctx, io.LimitReader(raw, maxReadBytes)}
	tlsConfig := &tls.Config{ServerName: host, RootCAs: rootCAs()}
	if r.Mail.Encryption == TLS {
		conn = tls.Client(conn, tlsConfig)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return "", advisedError{fmt.Errorf("reading the greeting of %s: %w", r.Mail.Server, err),
			`Check that the key encryption fits the port: "tls" is for port 465, and "starttls" is for 587 and 25`}
	}
	name, _ := os.Hostname()
	if err := c.Hello(heloName(name, raw.LocalAddr().(*net.TCPAddr).AddrPort().Addr())); err != nil {
		return "", fmt.Errorf("sending EHLO to %s: %w", r.Mail.Server, err)
	}
	if err := r.secureAndLogIn(c, tlsConfig, secrets[PasswordSecret]); err != nil {
		return "", fmt.Errorf("%s: %w", r.Mail.Server, err)
	}
	response, err = r.submitMail(c, limit, m)
	if err != nil {
		return "", fmt.Errorf("%s: %w", r.Mail.Server, err)
	}

	// The server has accepted the message, so the next one does not wait long for the goodbye.
	_ = raw.SetDeadline(time.Now().Add(time.Second))
	_ = c.Quit()
	return response, nil
}

// maxReadBytes limits all data from a mail server, and the response headers of a webhook. net/smtp would
// otherwise buffer a line of any length.
const maxReadBytes = 256 << 10

// limitedConn is a connection that reads through a limiting reader, and that is closed when ctx ends.
type limitedConn struct {
	net.Conn
	ctx    context.Context
	reader io.Reader
}

func (l limitedConn) Read(p []byte) (int, error) {
	n, err := l.reader.Read(p)
	if err != nil {
		err = cmp.Or(context.Cause(l.ctx), err)
	}
	return n, err
}

// heloName returns the fully qualified host name, or else an address literal (RFC 5321, 4.1.1.1). Many
// servers reject "localhost" and unqualified names.
func heloName(host string, own netip.Addr) string {
	own = own.Unmap().WithZone("")
	switch {
	case strings.Contains(host, ".") && !strings.HasPrefix(host, "localhost"):
		return host
	case own.Is6():
		return "[IPv6:" + own.String() + "]"
	}
	return "[" + own.String() + "]"
}

// secureAndLogIn performs STARTTLS and authentication, if they are configured.
func (r Receiver) secureAndLogIn(c *smtp.Client, tlsConfig *tls.Config, password string) error {
	if r.Mail.Encryption == StartTLS {
		if ok, _ := c.Extension("STARTTLS"); !ok {
			advice := `For a relay without encryption, set encryption = "none"`
			if r.Mail.Username != "" {
				advice = `A login needs encryption, so use the port 587, or the port 465 with encryption = "tls"`
			}
			return advisedError{errors.New("the server does not support STARTTLS"), advice}
		}
		if err := c.StartTLS(tlsConfig); err != nil {
			return fmt.Errorf("STARTTLS: %w", err)
		}
	}
	if r.Mail.Username == "" {
		return nil
	}
	_, offered := c.Extension("AUTH")
	var auth smtp.Auth = loginAuth{r.Mail.Username, password}
	if strings.Contains(" "+offered+" ", " PLAIN ") {
		auth = smtp.PlainAuth("", r.Mail.Username, password, tlsConfig.ServerName)
	}
	if err := c.Auth(auth); err != nil {
		encode := base64.StdEncoding.EncodeToString // The server may echo the encoded credentials.
		encoded := map[string]string{
			PasswordSecret: encode([]byte(password)),
			"login":        encode([]byte("\x00" + r.Mail.Username + "\x00" + password)),
		}
		return advisedError{errors.New(secret.RedactKnown("logging in: "+err.Error(), encoded)), adviseOnLogin(tlsConfig.ServerName, err)}
	}
	return nil
}

// passwordsDisabled matches the enhanced status codes (RFC 3463) with which Microsoft 365 refuses logins by password.
var passwordsDisabled = regexp.MustCompile(`^5\.7\.(139|30) `)

// adviseOnLogin returns the advice for a login that has failed.
func adviseOnLogin(host string, err error) string {
	reply, isReply := errors.AsType[*textproto.Error](err)
	if strings.HasSuffix(strings.ToLower(host), ".office365.com") || isReply && passwordsDisabled.MatchString(reply.Msg) {
		return "Microsoft 365 is turning off logins by password. Set server to the MX host of your tenant with port 25, " +
			"and remove username and secrets"
	}
	return "Check username and the password file"
}

// submitMail runs the mail transaction and returns the server's final reply. It avoids smtp.Client.Data,
// which discards that reply.
func (r Receiver) submitMail(c *smtp.Client, limit *deadline, m Message) (string, error) {
	if err := c.Mail(r.Mail.From); err != nil {
		return "", fmt.Errorf("sender %s: %w", r.Mail.From, err)
	}
	var rejected []error // One missing or full mailbox must not block the other recipients.
	for _, to := range r.Mail.To {
		if err := c.Rcpt(to); err != nil {
			err = fmt.Errorf("recipient %s: %w", to, err)
			rejected = append(rejected, err)
			isSMTPReply := errors.As(err, new(*textproto.Error))
			if !isSMTPReply || len(rejected) == len(r.Mail.To) {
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
	_, err = w.Write(r.formatMail(m))
	if err := errors.Join(err, w.Close()); err != nil {
		return "", err
	}
	limit.awaitReply(mailReplyTimeout)
	code, text, err := c.Text.ReadResponse(250)
	if isPermanentSMTPError(err) {
		return "", rejectedError{err}
	}
	if err != nil {
		return "", fmt.Errorf("waiting for the confirmation: %w", err)
	}
	response := fmt.Sprintf("%d %s", code, text)
	if len(rejected) > 0 {
		response = fmt.Sprintf("some recipients were rejected: %v; %s", errors.Join(rejected...), response)
	}
	return response, nil
}

// isPermanentSMTPError reports whether err is a 5xx reply.
func isPermanentSMTPError(err error) bool {
	var reply *textproto.Error
	return errors.As(err, &reply) && reply.Code/100 == 5
}

// formatMail returns the header and body of the email (RFC 5322).
func (r Receiver) formatMail(m Message) []byte {
	var b bytes.Buffer
	header := func(name, value string) { fmt.Fprintf(&b, "%s: %s\r\n", name, text.OneLine(value)) }
	header("From", r.Mail.From)
	header("To", strings.Join(r.Mail.To, ", "))
	header("Subject", mime.QEncoding.Encode("utf-8", text.OneLine(m.Title)))
	header("Date", m.Time.Format(time.RFC1123Z))
	header("Message-ID", r.messageID(m))
	header("Auto-Submitted", "auto-generated") // Suppresses out-of-office replies (RFC 3834).
	header("MIME-Version", "1.0")
	header("Content-Type", "text/plain; charset=utf-8")
	header("Content-Transfer-Encoding", "quoted-printable")
	b.WriteString("\r\n")
	q := quotedprintable.NewWriter(&b)
	_, _ = q.Write([]byte(m.Text)) // Writing to a bytes.Buffer cannot fail.
	_ = q.Close()
	return b.Bytes()
}

// messageID returns an ID that is the same on redelivery, so that mail clients can drop duplicates. It includes the
// time, because event numbers repeat after a restore.
func (r Receiver) messageID(m Message) string {
	origin := fmt.Sprint(m.Event)
	if m.Event == 0 {
		origin = m.By
	}
	return fmt.Sprintf("<%s.%s.%d.%s@%s.had>", m.Kind, origin, m.Time.UnixNano(), r.Name, m.Cluster)
}

// loginAuth implements AUTH LOGIN, which some servers offer instead of PLAIN.
type loginAuth struct{ username, password string }

func (l loginAuth) Start(s *smtp.ServerInfo) (string, []byte, error) {
	if !s.TLS {
		return "", nil, errors.New("refusing to send the password over an unencrypted connection")
	}
	return "LOGIN", nil, nil
}

func (l loginAuth) Next(challenge []byte, more bool) ([]byte, error) {
	switch question := strings.ToLower(string(challenge)); {
	case !more:
		return nil, nil
	case strings.HasPrefix(question, "user"):
		return []byte(l.username), nil
	case strings.HasPrefix(question, "pass"):
		return []byte(l.password), nil
	}
	return nil, errors.New("the server sent an unknown AUTH LOGIN challenge")
}
