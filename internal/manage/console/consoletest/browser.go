//go:build release

// Package consoletest runs Chromium for the tests of the console.
package consoletest

import (
	"context"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// NewBrowser returns a headless browser that exits with the test. It skips the test if Chromium is not installed.
func NewBrowser(t testing.TB, options ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("needs chromium")
	}
	options = append(slices.Concat(chromedp.DefaultExecAllocatorOptions[:], options), chromedp.ExecPath(chromium), chromedp.NoSandbox)
	browser, stop := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(stop)
	return browser
}

// NewTab opens a tab with a timeout.
func NewTab(t testing.TB, browser context.Context) context.Context {
	t.Helper()
	tab, closeTab := chromedp.NewContext(browser)
	t.Cleanup(closeTab)
	if err := chromedp.Do(tab); err != nil { // The browser lives as long as the context of its first action.
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(tab, 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}
