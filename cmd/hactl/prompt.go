package main

import (
	"bufio"
	"context"
	"strings"

	"github.com/urfave/cli/v2"
)

// prompter asks the user questions on the terminal.
type prompter struct {
	env *env
	in  *bufio.Reader
}

func (e *env) newPrompter() *prompter { return &prompter{e, bufio.NewReader(e.In)} }

// readLine asks a question and returns the trimmed answer. If hactl is not interactive, it returns a usage
// error that suggests the given flags.
func (p *prompter) readLine(ctx context.Context, question, flags string) (string, error) {
	if !p.env.Interactive || p.env.JSON {
		return "", usagef("answer beforehand with "+flags, "nobody is here to answer: %s", question)
	}
	p.env.printf("%s ", question)
	text, err := readWithContext(ctx, func() (string, error) { return p.in.ReadString('\n') })
	if err != nil && text == "" {
		return "", errNoAnswer
	}
	return strings.TrimSpace(text), nil
}

var errNoAnswer = refusef("run the command again", "no answer; nothing was changed")

// readWithContext calls read and returns early if ctx is done. A blocked read cannot be interrupted, so its
// goroutine then remains until the process exits.
func readWithContext[T any](ctx context.Context, read func() (T, error)) (text T, err error) {
	done := make(chan struct{})
	var result T
	var readErr error
	go func() {
		defer close(done)
		result, readErr = read()
	}()
	select {
	case <-done:
		return result, readErr
	case <-ctx.Done():
		return text, errNoAnswer
	}
}

// confirm asks a question and returns an error unless the answer is exactly "yes".
func (p *prompter) confirm(ctx context.Context, question, flags string) error {
	text, err := p.readLine(ctx, question+" [yes/no]", flags)
	if err != nil {
		return err
	}
	if text != "yes" {
		return refusef("run the command again when it is so", "the answer was %q, not yes; nothing was changed", text)
	}
	return nil
}

// yesFlag returns the flag that skips the confirmation prompt.
func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask"}
}

// confirm asks whether to proceed with the action that was just described.
func (e *env) confirm(ctx context.Context) error {
	return e.newPrompter().confirm(ctx, "Go on?", "--yes")
}
