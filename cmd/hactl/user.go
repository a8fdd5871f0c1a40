package main

import (
	"cmp"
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

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/textfile"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

func userCommand(e *env) *cli.Command {
	one := func(run func(*userCmd, context.Context) error) cli.ActionFunc {
		return withArg("user", func(c *cli.Context, name string) error {
			return run(&userCmd{env: e, Name: name, Role: localsock.Role(c.String("role")),
				File: cmp.Or(c.String("file"), name+".pem")}, c.Context)
		})
	}
	return &cli.Command{Name: "user", Usage: "Manage the users who have remote access",
		UsageText: "hactl user add anna --role operator\nhactl user list",
		Subcommands: []*cli.Command{
			{Name: "add", Usage: "Create a user and a certificate for remote access", ArgsUsage: "NAME",
				Description: "With the certificate, the user can run hactl on any machine by using --server and --cert.\n\n" +
					"Keep the file secret. The certificate does not expire. To change the role of a user, remove the " +
					"user and add them again.\n\n" +
					"If the user exists with the same role and the file contains their certificate, the command succeeds " +
					"and changes nothing.",
				UsageText: "hactl user add anna --role operator",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Value: string(localsock.Viewer),
						Usage: "Give the user `ROLE`: viewer, operator or admin"},
					&cli.StringFlag{Name: "file", Usage: "Write the certificate and its key to `FILE` (default: NAME.pem)"},
				},
				Action: one((*userCmd).add)},
			{Name: "renew", Usage: "Create a new certificate for a user, and revoke the previous one", ArgsUsage: "NAME",
				Description: "The user keeps the role and the console password. Users need a new certificate after a backup " +
					"was restored into a new cluster.",
				UsageText: "hactl user renew anna",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "file", Usage: "Write the certificate and its key to `FILE` (default: NAME.pem)"},
				},
				Action: one((*userCmd).renew)},
			{Name: "list", Usage: "List the users and their roles",
				UsageText: "hactl user list",
				Action: withoutArgs(func(c *cli.Context) error {
					return (&userCmd{env: e}).list(c.Context)
				})},
			{Name: "passwd", Usage: "Set the password of a user for the web console", ArgsUsage: "NAME",
				Description: "Without a terminal, the password is read from standard input.",
				UsageText:   "hactl user passwd anna",
				Action:      one((*userCmd).passwd)},
			{Name: "remove", Usage: "Remove a user and revoke their certificate", ArgsUsage: "NAME",
				Description: "Also revokes all join tokens. Asks for confirmation.",
				UsageText:   "hactl user remove anna",
				Flags:       []cli.Flag{yesFlag(), e.dryRunFlag()},
				Action: withArg("user", func(c *cli.Context, name string) error {
					req := api.RemoveUserRequest{User: name}
					if err := e.confirmRequest(c, req, "Remove user "+name+" and revoke their certificate?"); err != nil {
						return err
					}
					return e.submit(c.Context, req, false, nil)
				})},
		}}
}

// userCmd implements the subcommands of `hactl user`.
type userCmd struct {
	env  *env
	Name string
	Role localsock.Role
	File string // The certificate and its key.
}

func (cmd *userCmd) add(ctx context.Context) error {
	if !slices.Contains(localsock.Roles, cmd.Role) {
		return usagef("use viewer, operator or admin", "unknown --role %q", cmd.Role)
	}
	key, csr, err := pki.NewCSR(cmd.Name)
	if err != nil {
		return usagef("choose another name", "%v", err)
	}
	// Create the file first, so that no user is added whose certificate cannot be saved.
	f, err := os.OpenFile(cmd.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return cmd.repeatAdd(ctx)
	}
	if err != nil {
		return err
	}
	f.Close()
	r, err := cmd.env.send(ctx, api.AddUserRequest{User: cmd.Name, UserRole: cmd.Role, CSR: csr})
	if err != nil {
		return errors.Join(err, os.Remove(cmd.File))
	}
	return cmd.saveCertificate(key, r)
}

// renew replaces the certificate of a user. It overwrites only a file that has an earlier certificate of that user.
func (cmd *userCmd) renew(ctx context.Context) error {
	key, csr, err := pki.NewCSR(cmd.Name)
	if err != nil {
		return usagef("run `hactl user list` to see the users", "%v", err)
	}
	existing, err := textfile.ReadFile(cmd.File, maxCertificateSize)
	owner, _ := pki.UserOfFile(existing)
	if !errors.Is(err, fs.ErrNotExist) && owner.Name != cmd.Name {
		return refusef("choose a different file name with --file", "%s exists and is not a certificate of %s", cmd.File, cmd.Name)
	}
	r, err := cmd.env.send(ctx, api.RenewUserRequest{User: cmd.Name, CSR: csr})
	if err != nil {
		return err
	}
	return cmd.saveCertificate(key, r)
}

// saveCertificate writes the key and the certificate in the reply to the user's file.
func (cmd *userCmd) saveCertificate(key []byte, r api.Reply) error {
	if err := fsutil.WritePrivateFile(cmd.File, slices.Concat(key, r.Cert)); err != nil {
		return refusef("run `hactl user renew "+cmd.Name+"` with another --file", "writing the certificate: %w", err)
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(r)
	}
	cmd.env.printMessage(r.Message)
	cmd.env.progressf("Keep %s secret: anyone who has this file can act as %s.\nTo use it on any machine with hactl, "+
		"run:\n  hactl --cert %[1]s --server ADDRESS_OF_A_NODE status", cmd.File, cmd.Name)
	return nil
}

// repeatAdd succeeds if the existing file is the current certificate of the user, and the user has the requested role.
func (cmd *userCmd) repeatAdd(ctx context.Context) error {
	content, err := textfile.ReadFile(cmd.File, maxCertificateSize)
	if err != nil {
		return err
	}
	owner, ok := pki.UserOfFile(content)
	if !ok || owner.Name != cmd.Name {
		return refusef("choose a different file name with --file", "the file %s already exists", cmd.File)
	}
	users, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).Users)
	if err != nil {
		return err
	}
	user := users[cmd.Name]
	if user.ID != owner.KeyID {
		return refusef("if the user exists, run `hactl user renew "+cmd.Name+"`. Otherwise, delete the file",
			"the file %s already exists, and its certificate was revoked or belongs to another cluster", cmd.File)
	}
	if user.Role != string(cmd.Role) {
		return refusef("to change the role, run `hactl user remove "+cmd.Name+"`, delete "+cmd.File+", and add the user again",
			"user %s already exists with the role %s, but --role is %s. Nothing was changed", cmd.Name, user.Role, cmd.Role)
	}
	return cmd.env.handleReply(ctx, api.Reply{Unchanged: true, Message: fmt.Sprintf(
		"user %s already exists with the role %s and the certificate %s; nothing was changed", cmd.Name, cmd.Role, cmd.File)},
		false, nil)
}

func (cmd *userCmd) list(ctx context.Context) error {
	users, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).Users)
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(users)
	}
	t := table{head: []string{"USER", "ROLE", "SINCE"}}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		t.add(name, users[name].Role, cmd.env.formatTime(users[name].Created))
	}
	cmd.env.printTable(t)
	return nil
}

func (cmd *userCmd) passwd(ctx context.Context) error {
	text, err := cmd.readPassword(ctx)
	if err != nil {
		return err
	}
	hash, err := secret.HashPassword(text)
	if err != nil {
		return usagef(fmt.Sprintf("use at least %d characters", secret.MinPasswordLength), "invalid password: %v", err)
	}
	return cmd.env.submit(ctx, api.SetPasswordRequest{User: cmd.Name, Password: hash}, false, nil)
}

// readPassword prompts for a password twice on a terminal, and otherwise reads it from stdin.
func (cmd *userCmd) readPassword(ctx context.Context) (string, error) {
	if !cmd.env.Interactive {
		password, err := readSecret(ctx, cmd.env.In)
		if err != nil {
			return "", usagef("run the command in a terminal, or pass the password on standard input", "failed to read the "+
				"password: %v", err)
		}
		if password = strings.Trim(password, "\r\n"); strings.ContainsAny(password, "\r\n\x00") {
			return "", usagef("pass only the password, in UTF-8", "the password contains a line break or a NUL character")
		}
		return password, nil
	}
	password, err := cmd.promptHidden(ctx, "New password for "+cmd.Name+":")
	if err != nil {
		return "", err
	}
	repeated, err := cmd.promptHidden(ctx, "Repeat the password:")
	if err != nil || repeated != password {
		return "", refusef("run the command again", "the passwords do not match; nothing was changed")
	}
	return password, nil
}

// promptHidden reads a line from the terminal without echoing it.
func (cmd *userCmd) promptHidden(ctx context.Context, prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	cmd.env.progressf("%s", prompt)
	line, err := readWithContext(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if err != nil {
		term.Restore(fd, state) // An interrupted read leaves echo turned off.
	}
	return string(line), err
}
