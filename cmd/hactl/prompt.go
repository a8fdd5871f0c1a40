package main

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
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
	if !p.env.canPrompt() {
		return "", usagef("run the command in a terminal, or add "+flags,
			"nothing was changed: cannot ask for confirmation without a terminal or with -o json. The question is: %s",
			strings.Join(strings.Fields(question), " "))
	}
	p.env.endLiveLine()
	fmt.Fprintf(p.env.Err, "%s ", question) // The prompt must be visible even if stdout is redirected.
	text, err := readWithContext(ctx, func() (string, error) { return p.in.ReadString('\n') })
	if err != nil && text == "" {
		return "", errNoAnswer
	}
	return strings.TrimSpace(text), nil
}

func (e *env) canPrompt() bool { return e.Interactive && !e.JSON }

var errNoAnswer = refusef("run the command again", "canceled; nothing was changed")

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

// maxQuestions limits how often a question is asked, because a program may send the same answer forever.
const maxQuestions = 5

// choose asks a question until the answer is one of the choices or of the abbreviations, and returns it in lowercase.
func (p *prompter) choose(ctx context.Context, question, flags string, choices []string, abbreviations ...string) (string, error) {
	list := " [" + strings.Join(choices, "/") + "]"
	for range maxQuestions {
		answer, err := p.readLine(ctx, question+list, flags)
		answer = strings.ToLower(answer)
		if err != nil || slices.Contains(choices, answer) || slices.Contains(abbreviations, answer) {
			return answer, err
		}
		question = "Type one of these words in full:"
	}
	return "", errNoAnswer
}

// confirm asks a question and returns an error unless the answer is "yes" or, without env.needsWholeWord, "y".
func (p *prompter) confirm(ctx context.Context, question, flags string) error {
	abbreviations := []string{"n"}
	if !p.env.needsWholeWord {
		abbreviations = append(abbreviations, "y")
	}
	answer, err := p.choose(ctx, question, flags, []string{"yes", "no"}, abbreviations...)
	if err == nil && answer != "yes" && answer != "y" {
		return refusef(`to continue, run the command again and type "yes"`, "canceled; nothing was changed")
	}
	return err
}

// yesFlag returns the flag that skips the confirmation prompt.
func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "Do not ask for confirmation"}
}

// confirm asks whether to proceed with the action that was just described.
func (e *env) confirm(ctx context.Context) error {
	return e.newPrompter().confirm(ctx, "Continue?", "--yes")
}

// confirmRequest asks the question unless --yes or --dry-run was given. It first sends req as a dry run, so that the
// user sees the effects and is not asked about a request that the cluster refuses.
func (e *env) confirmRequest(c *cli.Context, req api.Request, question string) error {
	if c.Bool("yes") || e.DryRun {
		return nil
	}
	plan, err := e.send(c.Context, api.AsDryRun(req))
	if err != nil {
		return err
	}
	return e.confirmPlan(c.Context, plan, question)
}

// confirmDowntime asks the question if a move causes downtime or may lose data, and a user is at the terminal. Scripts are not asked.
func (e *env) confirmDowntime(ctx context.Context, req api.Request, timeout time.Duration, question string) error {
	if !e.canPrompt() || e.Piped || e.DryRun {
		return nil
	}
	planCtx, cancel := e.withTimeout(ctx, timeout)
	defer cancel()
	plan, err := e.sendWhenReady(planCtx, api.AsDryRun(req))
	move, _ := req.(api.MoveRequest)
	if err != nil || !plan.Outage && !move.AllowDataLoss {
		return err
	}
	return e.confirmPlan(ctx, plan, question)
}

// confirmPlan shows the result of a dry run and asks the question.
func (e *env) confirmPlan(ctx context.Context, plan api.Reply, question string) error {
	if e.canPrompt() {
		e.printWarnings(plan)
		e.printImpact(plan)
		e.confirmed = plan
	}
	return e.newPrompter().confirm(ctx, sanitize(question), "--yes")
}

// printImpact prints how a request affects clients. With --dry-run or -o json, that is part of the result instead.
func (e *env) printImpact(r api.Reply) {
	for _, effect := range r.Effects {
		if !e.JSON && !e.DryRun && !slices.Contains(e.confirmed.Effects, effect) {
			e.progressf("Impact: %s", sanitize(effect))
		}
	}
}
