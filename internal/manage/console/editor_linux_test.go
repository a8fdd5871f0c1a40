//go:build release

package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"hacluster/internal/base/localsock"
	"hacluster/internal/manage/api"
)

// openEditor opens the configuration page of a cluster whose current text is the last one.
func openEditor(t *testing.T, texts ...string) tab {
	p := openTab(t, localsock.Admin)
	for _, text := range texts {
		p.backend.SetConfig(text)
	}
	p.click("#nav-config")
	p.expect(".page-head", fmt.Sprint("Version ", 1+len(texts)))
	return p
}

func (p tab) expectEditorHas(text string, want bool) {
	p.t.Helper()
	p.waitUntil(`document.getElementById("text")?.value.includes(%q) === %t`, text, want)
}

func TestEditorKeepsChangeThatWouldNotBeSaved(t *testing.T) {
	p := openEditor(t)
	p.replyWith(api.Reply{Message: "no changes", Unchanged: true}, nil)
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.click("#apply")
	p.expect("#dialog", "No changes")
	p.waitUntil(`!dialog.querySelector("#confirm")`)
	p.click("#close")
	do(t, p.ctx, chromedp.Reload(), chromedp.WaitVisible("#text"))
	p.expectEditorHas("# mine", true)
}

func TestEditorAsksBeforeLoadingOverDraft(t *testing.T) {
	p := openEditor(t, file+"# second\n")
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.click("#history summary")
	p.click("#load-1")
	p.expect("#dialog", "discards your changes")
	p.click("#close")
	p.expectEditorHas("# mine", true)

	p.click("#load-1")
	p.click("#confirm")
	p.expectEditorHas("# second", false)
	p.expectEditorHas("# mine", false)
}

func TestEditorWithoutChangesFollowsCurrentVersion(t *testing.T) {
	p := openEditor(t, strings.ReplaceAll(file, "\n", "\r\n"))
	do(t, p.ctx, chromedp.SendKeys("#text", "x"+kb.Backspace))
	p.backend.SetConfig(file + "# theirs\n")
	p.expectEditorHas("# theirs", true)
	p.waitUntil(`!/Not applied|while you were editing/.test(page.innerText)`)

	// A real change stays, and is applied only on top of its own version.
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.backend.SetConfig(file + "# later\n")
	p.backend.Update(hangStandby)
	p.expect("#health", "Degraded")
	p.click("#apply")
	if req := (<-p.requests).(api.ApplyRequest); req.IfVersion != 3 || !strings.Contains(req.Config, "# mine") {
		t.Errorf("got %+v", req)
	}
}
