package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/schema"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
)

func editCommand(e *env) *cli.Command {
	return &cli.Command{Name: "edit", Usage: "Edit the configuration in a text editor and apply it",
		Description: "Opens the editor that $VISUAL or $EDITOR names. After you save and close the file, hactl shows the " +
			"changes and asks for confirmation.",
		UsageText: "hactl config edit --wait",
		Flags:     applyFlags(e),
		Action: withoutArgs(func(c *cli.Context) error {
			if !e.canPrompt() {
				return usagef("in a script, use `hactl config show` and `hactl config apply`",
					`"config edit" requires a terminal and does not support -o json`)
			}
			return e.editConfig(c.Context, newApplyCmd(e, c))
		})}
}

// editConfig lets the user edit a temporary copy of the configuration, and applies it. The copy is kept if it has
// changes that were not applied.
func (e *env) editConfig(ctx context.Context, apply *applyCmd) error {
	versions, err := (&configCmd{env: e}).fetchVersions(ctx)
	if err != nil {
		return err
	}
	original, _ := config.HideSecrets(versions[0].Text)
	original = config.WithOrigin(original, versions[0].Version)
	file, err := os.CreateTemp("", "cluster-*.toml")
	if err != nil {
		return fmt.Errorf("creating a temporary file: %w", err)
	}
	_, err = file.WriteString(original)
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(fmt.Errorf("writing %s: %w", file.Name(), err), os.Remove(file.Name()))
	}
	apply.File, apply.IfVersion, apply.AlwaysAsk = file.Name(), versions[0].Version, true

	err = e.editUntilValid(ctx, apply, original)
	applied := err == nil && !apply.DryRun
	if applied || fileHasContent(apply.File, original) {
		return errors.Join(err, os.Remove(apply.File))
	}
	e.progressf("Your edited file is saved as %s", apply.File)
	return err
}

// editUntilValid opens the editor and applies the result. While the file has errors, it offers to edit it again.
func (e *env) editUntilValid(ctx context.Context, apply *applyCmd, original string) error {
	for {
		if err := e.RunEditor(apply.File); err != nil {
			return err
		}
		if fileHasContent(apply.File, original) {
			e.printMessage("the file was not modified; nothing was changed")
			return nil
		}
		err := apply.run(ctx)
		if err == nil {
			return nil
		}
		if _, shown := classifyError(err); shown.Code != api.CodeInvalid {
			return err
		}
		e.reportError(err)
		if err := e.newPrompter().confirm(ctx, "Edit the file again?", ""); err != nil {
			return exitError(exitFailed)
		}
	}
}

func fileHasContent(file, want string) bool {
	text, err := schema.ReadFile(file)
	return err == nil && string(text) == want
}

// runEditor opens file in the user's editor and waits until the editor exits. Ctrl-C is left to the editor.
func runEditor(file string) error {
	fallback := "vi"
	if runtime.GOOS == "windows" {
		fallback = "notepad"
	}
	editor := cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")), fallback)
	words := strings.Fields(editor) // For example "code --wait".
	if _, err := exec.LookPath(editor); err == nil {
		words = []string{editor} // The path may contain spaces.
	}
	cmd := exec.Command(words[0], append(words[1:], file)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return refusef("set the environment variable EDITOR to your editor, for example nano", "the editor %q failed: %w",
			editor, err)
	}
	return nil
}
