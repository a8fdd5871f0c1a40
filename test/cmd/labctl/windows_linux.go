package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"hacluster/test/wine"
)

// runWindows runs a wine machine until it is interrupted or standard input is closed.
func runWindows(ctx context.Context, args []string, stdout io.Writer) (err error) {
	fs := flag.NewFlagSet("windows", flag.ContinueOnError)
	dir := fs.String("dir", "", "`directory` for the machine's disk and its run script")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *dir == "" || fs.NArg() > 0 {
		return errors.New("windows: expected --dir and no other arguments")
	}
	absDir, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	m, err := wine.Start(ctx, absDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	overlay, err := wine.WriteOverlay(absDir)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%s/run PROGRAM runs a Windows program\n"+
		"GOOS=windows go test -tags wine -exec %s/run -overlay %s runs tests\n", absDir, absDir, overlay)
	stdinClosed := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		stdinClosed <- err
	}()
	select {
	case <-ctx.Done():
		return nil
	case <-m.Done():
		return errors.New("the wine machine stopped unexpectedly")
	case err := <-stdinClosed:
		return err
	}
}
