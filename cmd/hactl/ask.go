package main

import (
	"bufio"
	"context"
	"strings"

	"github.com/urfave/cli/v2"
)

// prompter asks the user questions on the terminal.
type asker struct {
	*env
	in *bufio.Reader
}

func (e *env) asker() *asker { return &asker{e, bufio.NewReader(e.In)} }

// readLine asks a question and returns the trimmed answer. If hactl is not interactive, it returns a usage
// error that suggests the given flags.
func (a *asker) line(ctx context.Context, question, flags string) (string, error) {
	if !a.Asks || a.JSON {
		return "", usagef("answer beforehand with "+flags, "nobody is here to answer: %s", question)
	}
	a.printf("%s ", question)
	text, err := typed(ctx, func() (string, error) { return a.in.ReadString('\n') })
	if err != nil && text == "" {
		return "", errSilent
	}
	return strings.TrimSpace(text), nil
}

var errSilent = refusef("run the command again", "no answer; nothing was changed")

// readWithContext calls read and returns early if ctx is done. A blocked read cannot be interrupted, so its
// goroutine then remains until the process exits.
func typed[T any](ctx context.Context, read func() (T, error)) (text T, err error) {
	got := make(chan struct{})
	var late T
	var fault error
	go func() {
		defer close(got)
		late, fault = read()
	}()
	select {
	case <-got:
		return late, fault
	case <-ctx.Done():
		return text, errSilent
	}
}

// confirm asks a question and returns an error unless the answer is exactly "yes".
func (a *asker) yes(ctx context.Context, question, flags string) error {
	text, err := a.line(ctx, question+" [yes/no]", flags)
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
func (e *env) goOn(ctx context.Context) error { return e.asker().yes(ctx, "Go on?", "--yes") }
