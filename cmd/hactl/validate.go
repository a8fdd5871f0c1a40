package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

func validateCommand(e *env) *cli.Command {
	return &cli.Command{Name: "validate",
		Usage: "Check the running cluster for problems",
		Description: "Changes nothing. The exit code is 0 if all checks pass, 1 if there are warnings, and 2 if there " +
			"are errors. A check that cannot be performed is listed as \"not checked\" and does not affect the exit code.\n\n" +
			"The command lists the open incidents and other risks, such as a missing witness. It also checks the clocks, recorded pauses of " +
			"the nodes, the external dependencies, the files in [[group.files]], and common mistakes in the settings of Tomcat and " +
			"Apache. Run the command after an installation or an upgrade, and at regular intervals.",
		UsageText: "hactl validate",
		Action:    withoutArgs(func(c *cli.Context) error { return e.validate(c.Context) })}
}

// validate checks the running cluster and changes nothing.
func (e *env) validate(ctx context.Context) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	r := explain.Validate(st, append(e.checkTomcats(ctx, st), e.checkDrift(ctx, st)...))
	if e.JSON {
		if err := e.printJSON(r); err != nil {
			return err
		}
	} else {
		e.printValidation(r)
	}
	switch r.Result {
	case explain.OK:
		return nil
	case explain.Warn:
		return exitError(exitFailed)
	}
	return exitError(exitDown)
}

// tomcatCheckTimeout allows all nodes to test whether a session survives a switchover.
const tomcatCheckTimeout = 20 * time.Second

// checkTomcats returns the findings of the Apache and Tomcat configuration checks.
func (e *env) checkTomcats(ctx context.Context, st api.Status) []tomcatlint.Finding {
	found, err := callAgent(ctx, e, tomcatCheckTimeout, (*api.Client).LintFindings)
	if err == nil {
		return found
	}
	return []tomcatlint.Finding{{Check: "tomcat", Subject: st.Node, IsProblem: true,
		Text: "cannot check the Tomcat configuration and the clocks: " + err.Error()}}
}

// checkDrift compares the files of the nodes now. The status reports differences only after a minute or two.
func (e *env) checkDrift(ctx context.Context, st api.Status) (found []tomcatlint.Finding) {
	report, err := callAgent(ctx, e, driftTimeout, (*api.Client).Drift)
	if err != nil {
		apiErr, ok := errors.AsType[*api.Error](err)
		onWitness := ok && apiErr.Code == api.CodeRefused // A witness may not read the files of members.
		return []tomcatlint.Finding{{Check: "files", Subject: st.Node, IsProblem: !onWitness, NotChecked: onWitness,
			Text: "cannot compare the files of the nodes: " + err.Error()}}
	}
	all := report.Differences
	for i, d := range all {
		switch {
		case d.Kind == drift.NotCompared:
			found = append(found, tomcatlint.Finding{Check: "files", Subject: d.Node, NotChecked: true,
				Text: "the files were not compared: " + d.Why})
		case i == 0 || d.Group != all[i-1].Group || d.Node != all[i-1].Node:
			found = append(found, tomcatlint.Finding{Check: "files", Subject: d.Node, IsProblem: true,
				Text: cmp.Or(d.File, "a file") + " " + d.Text() + ". Run `hactl config drift` to see all differences"})
		}
	}
	return found
}

// printValidation prints all checks, with the failures last so that they are next to the prompt.
func (e *env) printValidation(r explain.Validation) {
	t := table{head: []string{"CHECK", "SUBJECT", "RESULT", "DETAIL"}, shrink: []string{"SUBJECT"}}
	order := []explain.Result{explain.OK, explain.NotChecked, explain.Warn, explain.Error}
	checks := slices.SortedStableFunc(slices.Values(r.Checks), func(a, b explain.Check) int {
		return cmp.Compare(slices.Index(order, a.Result), slices.Index(order, b.Result))
	})
	counts := map[explain.Result]int{}
	for _, c := range checks {
		counts[c.Result]++
		t.add(c.Check, c.Subject, string(c.Result), c.Detail)
	}
	e.printTable(t)
	e.printf("\nCluster %s: %d ok, %s, %s", sanitize(r.Cluster), counts[explain.OK], pluralize(counts[explain.Warn], "warning"), pluralize(counts[explain.Error], "error"))
	if n := counts[explain.NotChecked]; n > 0 {
		e.printf(", %d not checked", n)
	}
	e.printf("\n")
}
