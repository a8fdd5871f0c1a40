package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// width is the width of every paragraph, and of a table unless the terminal is wider: 80 columns.
const width = 80

// Colours (ECMA-48 SGR). They never carry meaning alone: the word is always printed.
const (
	red    = "\x1b[31m"
	green  = "\x1b[32m"
	yellow = "\x1b[33m"
	bold   = "\x1b[1m"
	faint  = "\x1b[2m"
	plain  = "\x1b[0m"
)

// paint colours a text that is already padded.
func (e *env) paint(color, s string) string {
	if !e.Color || color == "" || s == "" {
		return s
	}
	return color + s + plain
}

// stateColor returns the colour for the word of a state or verdict.
func stateColor(word string) string {
	switch word {
	case "online", "up", "healthy", "ok":
		return green
	case "failed", "down", "dead", "hung", "frozen", "no", "fault":
		return red
	case "partial-online", "pending", "paused", "draining", "drained", "joining", "degraded", "starting", "online-pending",
		"offline-pending", "unknown", "warn":
		return yellow
	case "offline":
		return faint
	}
	return ""
}

// table is rows under a header. The last column is never cut: a long text is wrapped there, or below its row where
// the column is narrow. The columns in shrink are cut, first to last, when a line would be too wide, so their content
// must also be shown elsewhere.
type table struct {
	head   []string
	rows   [][]string
	shrink []string
}

func (t *table) add(cells ...string) {
	for i := range cells {
		cells[i] = clean(cells[i])
	}
	t.rows = append(t.rows, cells)
}

const (
	least    = 8  // the least width of a column
	narrow   = 30 // a last column in which no text is wrapped
	unbroken = 15 // the longest word that is never broken
	below    = 7  // indentation of text below a row
)

// render writes the table; a column that is empty in all rows is left out.
func (e *env) render(t table) {
	for _, r := range t.rows {
		r[len(r)-1] = e.local(r[len(r)-1])
	}
	keep := t.used()
	if len(keep) == 0 {
		return
	}
	last := keep[len(keep)-1]
	widths, room := t.widths(keep, e.Width)
	line := func(cells []string, color func(string) string) {
		rest := slices.Clone(cells)
		row := func() (text string, more bool) { // the rest is printed in the lines below
			var b strings.Builder
			for _, i := range keep[:len(keep)-1] {
				cell := cut(rest[i], widths[i])
				if cell == rest[i] || slices.Contains(t.shrink, t.head[i]) || cells[i] == t.head[i] {
					rest[i] = ""
				} else {
					cell, rest[i] = split(rest[i], widths[i])
					more = true
				}
				b.WriteString(e.paint(color(cells[i]), cell) + strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+2))
			}
			return b.String(), more
		}
		text, at := cells[last], e.Width-room
		first, more := row()
		under := utf8.RuneCountInString(text) > max(room, 0) && room < narrow
		if !under {
			first += e.paint(color(text), wrapTo(e.Width, text, at, at))
		}
		e.printf("%s\n", strings.TrimRight(first, " "))
		for more {
			var next string
			next, more = row()
			e.printf("%s\n", strings.TrimRight(next, " "))
		}
		if under {
			e.printf("%s%s\n", strings.Repeat(" ", below),
				strings.TrimRight(e.paint(color(text), wrapTo(e.Width, text, below, below)), " "))
		}
	}
	line(t.head, func(string) string { return bold })
	for _, r := range t.rows {
		line(r, stateColor)
	}
}

// widths returns the widths of all columns but the last, and the remaining width for the last.
func (t *table) widths(keep []int, width int) (widths []int, room int) {
	widths = make([]int, len(t.head))
	last := keep[len(keep)-1]
	room = width
	for _, i := range keep[:len(keep)-1] {
		widths[i] = utf8.RuneCountInString(t.head[i])
		for _, r := range t.rows {
			widths[i] = max(widths[i], utf8.RuneCountInString(r[i]))
		}
		room -= widths[i] + 2
	}
	missing := func() int { return utf8.RuneCountInString(t.head[last]) - room }
	for _, name := range t.shrink {
		if i := slices.Index(t.head, name); missing() > 0 && widths[i] > least {
			by := min(widths[i]-least, missing())
			widths[i], room = widths[i]-by, room+by
		}
	}
	for missing() > 0 { // then the widest column that can spare something, even if the table stays too wide
		widest := -1
		for i, w := range widths {
			if w > t.longestWord(i) && (widest < 0 || w > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
		room++
	}
	return widths, room
}

// longestWord is the width that a column keeps: scripts look for words like must-rejoin. Longer names are broken.
func (t *table) longestWord(column int) (n int) {
	for _, r := range t.rows {
		for word := range strings.SplitAfterSeq(r[column], ",") {
			if length := utf8.RuneCountInString(word); length <= unbroken {
				n = max(n, length)
			}
		}
	}
	return max(n, len(t.head[column]))
}

// used returns the columns with any content.
func (t *table) used() []int {
	var keep []int
	for i := range t.head {
		if slices.ContainsFunc(t.rows, func(r []string) bool { return r[i] != "" }) {
			keep = append(keep, i)
		}
	}
	return keep
}

// cut shortens s to n characters.
func cut(s string, n int) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	r := []rune(s)
	return string(r[:max(0, n-1)]) + "…"
}

// split breaks s after n characters at most, behind a comma where there is one.
func split(s string, n int) (head, rest string) {
	r := []rune(s)
	if len(r) <= n {
		return s, ""
	}
	at := max(1, n)
	for i := at; i > 0; i-- {
		if r[i-1] == ',' {
			at = i
			break
		}
	}
	return string(r[:at]), string(r[at:])
}

// clean makes one line of a text from outside: the output of a probe must not move the cursor of the terminal.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case r == utf8.RuneError || !unicode.IsPrint(r):
			return '?'
		}
		return r
	}, s)
}

// wrap breaks a text into lines. The first line begins after first characters that exist already; the others are
// indented.
func wrap(text string, first, indent int) string { return wrapTo(width, text, first, indent) }

func wrapTo(width int, text string, first, indent int) string {
	var b strings.Builder
	col := first
	for i, w := range strings.Fields(clean(text)) {
		n := utf8.RuneCountInString(w)
		switch {
		case i == 0:
		case col+1+n > width:
			b.WriteString("\n" + strings.Repeat(" ", indent))
			col = indent
		default:
			b.WriteByte(' ')
			col++
		}
		for col+n > width && width-col > 0 { // a word longer than a line
			r := []rune(w)
			b.WriteString(string(r[:width-col]) + "\n" + strings.Repeat(" ", indent))
			w, n, col = string(r[width-col:]), n-(width-col), indent
		}
		b.WriteString(w)
		col += n
	}
	return b.String()
}

// labelled is the column in which the text of an item begins.
const labelled = 9

// item prints "label  text", with the text wrapped under itself.
func (e *env) item(label, text string) { e.itemColor("", label, text) }

func (e *env) itemColor(color, label, text string) {
	label = clean(label)
	pad := max(1, labelled-utf8.RuneCountInString(label))
	at := utf8.RuneCountInString(label) + pad
	e.printf("%s%s%s\n", e.paint(bold, label), strings.Repeat(" ", pad),
		e.paint(color, wrap(e.local(text), at, min(at, labelled))))
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
