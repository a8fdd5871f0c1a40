package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"hacluster/internal/api"
	"hacluster/internal/localsock"
	"hacluster/internal/pki"
	"hacluster/internal/secret"
)

func userCommand(e *env) *cli.Command {
	one := func(run func(*userCmd, context.Context) error) cli.ActionFunc {
		return withArg("user", func(c *cli.Context, name string) error {
			return run(&userCmd{env: e, Name: name, Role: localsock.Role(c.String("role")), File: c.String("file")}, c.Context)
		})
	}
	return &cli.Command{Name: "user", Usage: "who may use the cluster from other machines", Subcommands: []*cli.Command{
		{Name: "add", Usage: "make a certificate with which somebody can use hactl on any machine", ArgsUsage: "NAME",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "role", Value: string(localsock.Viewer), Usage: "viewer, operator or admin"},
				&cli.StringFlag{Name: "file", Usage: "where to write it (default: NAME.pem)"},
			},
			Action: one((*userCmd).add)},
		{Name: "list", Usage: "who they are, and what they may do", Action: withoutArgs(func(c *cli.Context) error {
			return (&userCmd{env: e}).list(c.Context)
		})},
		{Name: "passwd", Usage: "give a user a password for the console", ArgsUsage: "NAME", Action: one((*userCmd).passwd)},
		{Name: "remove", Usage: "refuse a certificate from now on", ArgsUsage: "NAME", Flags: []cli.Flag{e.dryRunFlag()},
			Action: one((*userCmd).remove)},
	}}
}

// userCmd implements the subcommands of `hactl user`.
type userCmd struct {
	env  *env
	Name string
	Role localsock.Role
	File string // The default is NAME.pem.
}

func (v *userCmd) add(ctx context.Context) error {
	if !slices.Contains(localsock.Roles, v.Role) {
		return usagef("use viewer, operator or admin", "--role %q is unknown", v.Role)
	}
	key, csr, err := pki.NewCSR(v.Name)
	if err != nil {
		return usagef("choose another name", "%v", err)
	}
	if v.File == "" {
		v.File = v.Name + ".pem"
	}
	// Create the file first, so that no user is added whose certificate cannot be saved.
	f, err := os.OpenFile(v.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return refusef("name another with --file", "%s exists already", v.File)
	}
	if err != nil {
		return err
	}
	f.Close()
	r, err := v.env.send(ctx, api.AddUserRequest{User: v.Name, UserRole: v.Role, CSR: csr})
	if err != nil {
		return errors.Join(err, os.Remove(v.File))
	}
	if err := pki.WriteFile(v.File, slices.Concat(key, r.Cert)); err != nil {
		return refusef("run `hactl user remove "+v.Name+"`, then try again", "writing the certificate: %w", err)
	}
	if v.env.JSON {
		return v.env.printJSON(r)
	}
	v.env.printMessage(r.Message)
	v.env.progressf("Whoever has the file %s can act as %s, keep it secret. On any machine with hactl:\n"+
		"  hactl --cert %[1]s --node ADDRESS_OF_A_NODE status", v.File, v.Name)
	return nil
}

func (v *userCmd) list(ctx context.Context) error {
	users, err := callAgent(ctx, v.env, defaultTimeout, (*api.Client).Users)
	if err != nil {
		return err
	}
	if v.env.JSON {
		return v.env.printJSON(users)
	}
	t := table{head: []string{"USER", "ROLE", "SINCE"}}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		t.add(name, users[name].Role, v.env.formatTime(users[name].Created))
	}
	v.env.printTable(t)
	return nil
}

func (v *userCmd) passwd(ctx context.Context) error {
	text, err := v.readPassword(ctx)
	if err != nil {
		return err
	}
	hash, err := secret.HashPassword(text)
	if err != nil {
		return usagef(fmt.Sprintf("take %d characters or more", secret.MinPasswordLength), "the password: %v", err)
	}
	return v.env.submit(ctx, api.SetPasswordRequest{User: v.Name, Password: hash}, false, nil)
}

// readPassword prompts for a password twice on a terminal, and otherwise reads it from stdin.
func (v *userCmd) readPassword(ctx context.Context) (string, error) {
	if !v.env.Interactive {
		password, err := readSecret(ctx, v.env.In)
		if err != nil {
			return "", usagef("run it in a terminal, or pass the password on standard input", "the password: %v", err)
		}
		return strings.TrimRight(password, "\r\n"), nil
	}
	password, err := v.promptHidden(ctx, "New password for "+v.Name+":")
	if err != nil {
		return "", err
	}
	repeated, err := v.promptHidden(ctx, "Once more:")
	if err != nil || repeated != password {
		return "", refusef("run the command again", "the two are not the same; nothing was changed")
	}
	return password, nil
}

// promptHidden reads a line from the terminal without echoing it.
func (v *userCmd) promptHidden(ctx context.Context, prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	v.env.progressf("%s", prompt)
	line, err := readWithContext(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if err != nil {
		term.Restore(fd, state) // An interrupted read leaves echo turned off.
	}
	return string(line), err
}

func (v *userCmd) remove(ctx context.Context) error {
	return v.env.submit(ctx, api.RemoveUserRequest{User: v.Name}, false, nil)
}
