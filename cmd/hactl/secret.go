package main

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/textfile"
	"hacluster/internal/peer/pki"
)

// maxSecretSize limits the length of a token or password, in bytes.
const maxSecretSize = 4096

// tokenFlags returns the flags for passing a token. Files and stdin are supported because a command line is
// visible to other users and is saved in the shell history.
func tokenFlags(usage string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "token", Usage: usage + ". Use - to read the token from standard input"},
		&cli.StringFlag{Name: "token-file", Usage: "Read the token from `FILE`"},
	}
}

// readTokenText returns the text of the token that the flags specify, or "" if there is none.
func readTokenText(c *cli.Context, in io.Reader) (string, error) {
	text, file := c.String("token"), c.String("token-file")
	var err error
	switch {
	case text != "" && file != "":
		return "", usagef("use only one of them", "--token and --token-file cannot be combined")
	case text == "-":
		text, err = readSecret(c.Context, in)
	case file != "":
		var f *os.File
		if f, err = os.Open(file); err == nil {
			text, err = readSecret(c.Context, f)
			f.Close()
		}
	}
	if err != nil {
		return "", usagef("copy the token that `hactl token` printed", "reading the token: %v", err)
	}
	return strings.Join(strings.Fields(text), ""), nil // A mail program may have wrapped the line.
}

// readToken returns the join token that the flags specify, or the zero Token if there is none.
func readToken(c *cli.Context, in io.Reader) (pki.Token, error) {
	text, err := readTokenText(c, in)
	if err != nil || text == "" {
		return pki.Token{}, err
	}
	return parseJoinToken(text)
}

func parseJoinToken(text string) (pki.Token, error) {
	token, err := pki.ParseToken(text)
	if err != nil {
		return pki.Token{}, usagef("copy the whole token, or create a new token with `hactl token`", "%v", err)
	}
	return token, nil
}

// maxCertificateSize limits the file with the key and the certificate of a user, in bytes.
const maxCertificateSize = 1 << 20

// readSecret reads until EOF and rejects empty or oversized input.
func readSecret(ctx context.Context, from io.Reader) (string, error) {
	b, err := readWithContext(ctx, func() ([]byte, error) { return textfile.Read(from, maxSecretSize) })
	switch {
	case err != nil:
		return "", err
	case strings.TrimSpace(string(b)) == "":
		return "", errors.New("the input is empty")
	}
	return string(b), nil
}
