package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// textWidth is the width of paragraphs, and of tables unless the terminal is wider.
const textWidth = 80

// wideWidth is the width of tables with -o wide.
const wideWidth = 1000

// These are ECMA-48 SGR sequences. Color is never the only carrier of information.
const (
	red        = "\x1b[31m"
	green      = "\x1b[32m"
	yellow     = "\x1b[33m"
	bold       = "\x1b[1m"
	faint      = "\x1b[2m"
	resetColor = "\x1b[0m"
)

// colorize applies a color if colors are enabled. Measure the width of s before calling it.
func (e *env) colorize(color, s string) string {
	if !e.Color || color == "" || s == "" {
		return s
	}
	return color + s + resetColor
}

// stateColor returns the color for a state or a health, which may be followed by its symptom in parentheses.
func stateColor(cell string) string {
	word, _, _ := strings.Cut(cell, " (")
	switch word {
	case "online", "up", "healthy", "ok":
		return green
	case "failed", "down", "dead", "failing", "frozen", "critical", "no", "error":
		return red
	case "partial-online", "pending", "paused", "draining", "drained", "joining", "degraded", "starting", "online-pending",
		"offline-pending", "unknown", "impaired", "moving", "stopping", "warning", "warn":
		return yellow
	case "offline":
		return faint
	}
	return ""
}

// table is a text table. Its last column is never truncated: long text is wrapped, or printed below the row
// if the column is narrow. If the table is too wide, the columns named in shrink are truncated in that order,
// so their content must also be available elsewhere.
type table struct {
	head   []string
	rows   [][]string
	shrink []string
	intact string // The heading of a column with comma-separated values that are never split, such as addresses.

	// oneLineIfPiped lifts the width limit if the output is not a terminal, so that grep finds whole rows.
	oneLineIfPiped bool
}

func (t *table) add(cells ...string) {
	for i := range cells {
		cells[i] = sanitize(cells[i])
	}
	t.rows = append(t.rows, cells)
}

const (
	minColumnWidth  = 8  // A truncated column keeps at least this width.
	minWrapWidth    = 30 // If the last column is narrower, long text goes below the row.
	maxUnbrokenWord = 15 // Words up to this length are never split.
	belowRowIndent  = 7  // The indentation of text below a row.
)

// printTable prints t, omitting columns that are empty in all rows.
func (e *env) printTable(t table) {
	for _, r := range t.rows {
		r[len(r)-1] = e.localizeTimes(r[len(r)-1])
	}
	keep := t.nonEmptyColumns()
	if len(keep) == 0 {
		return
	}
	layout := tableLayout{table: t, leading: keep[:len(keep)-1], last: keep[len(keep)-1], width: e.Width}
	if t.oneLineIfPiped && e.Piped {
		layout.width = wideWidth
	}
	layout.widths, layout.lastWidth = t.widths(keep, layout.width)
	e.printRow(layout, t.head, func(string) string { return bold })
	for _, r := range t.rows {
		e.printRow(layout, r, stateColor)
	}
}

// tableLayout is a table with its column widths.
type tableLayout struct {
	table     table
	leading   []int // The indexes of the visible columns except the last.
	last      int   // The index of the last visible column.
	width     int   // The maximum width of a line.
	widths    []int // By column index.
	lastWidth int   // The space that remains for the last column. It may be negative.
}

// printRow prints one row, which may take several lines. color returns the color for the text of a cell.
func (e *env) printRow(l tableLayout, cells []string, color func(string) string) {
	lines := e.formatLeadingCells(l, cells, color)
	text := cells[l.last]
	fits := utf8.RuneCountInString(text) <= max(l.lastWidth, 0)
	mayWrapInColumn := l.lastWidth >= minWrapWidth
	if !fits && l.table.head[l.last] == l.table.intact {
		text, mayWrapInColumn = strings.ReplaceAll(text, ",", ", "), false
	}
	if fits || mayWrapInColumn {
		start := l.width - l.lastWidth
		lines[0] += e.colorize(color(text), wrapTo(l.width, text, start, start))
	} else {
		wrapped := wrapTo(l.width, text, belowRowIndent, belowRowIndent)
		lines = append(lines, strings.Repeat(" ", belowRowIndent)+e.colorize(color(text), wrapped))
	}
	for _, line := range lines {
		e.printf("%s\n", strings.TrimRight(line, " "))
	}
}

// formatLeadingCells returns the padded lines for all cells but the last. A cell that is too wide is truncated if its
// column allows that, and otherwise continues on the next line.
func (e *env) formatLeadingCells(l tableLayout, cells []string, color func(string) string) []string {
	var lines []string
	remaining := slices.Clone(cells)
	for {
		var line strings.Builder
		continues := false
		for _, i := range l.leading {
			heading := l.table.head[i]
			mayTruncate := slices.Contains(l.table.shrink, heading) || cells[i] == heading
			cell := truncate(remaining[i], l.widths[i])
			if cell == remaining[i] || mayTruncate {
				remaining[i] = ""
			} else {
				cell, remaining[i] = splitCell(remaining[i], l.widths[i])
				continues = true
			}
			padding := l.widths[i] - utf8.RuneCountInString(cell) + 2
			line.WriteString(e.colorize(color(cells[i]), cell) + strings.Repeat(" ", padding))
		}
		lines = append(lines, line.String())
		if !continues {
			return lines
		}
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
		if i := slices.Index(t.head, name); missing() > 0 && widths[i] > minColumnWidth {
			by := min(widths[i]-minColumnWidth, missing())
			widths[i] -= by
			room += by
		}
	}
	for missing() > 0 { // Narrow the widest column, for as long as one can be narrowed.
		widest := -1
		for i, w := range widths {
			if w > t.minWidth(i) && (widest < 0 || w > widths[widest]) {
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

// minWidth returns the width that a column needs to keep words such as "must-rejoin" intact for scripts.
func (t *table) minWidth(column int) (n int) {
	for _, r := range t.rows {
		for word := range strings.SplitAfterSeq(r[column], ",") {
			if length := utf8.RuneCountInString(word); length <= maxUnbrokenWord || t.head[column] == t.intact {
				n = max(n, length)
			}
		}
	}
	return max(n, len(t.head[column]))
}

// nonEmptyColumns returns the columns with any content.
func (t *table) nonEmptyColumns() []int {
	var keep []int
	for i := range t.head {
		if slices.ContainsFunc(t.rows, func(r []string) bool { return r[i] != "" }) {
			keep = append(keep, i)
		}
	}
	return keep
}

// truncate shortens s to n characters, including an ellipsis.
func truncate(s string, n int) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	r := []rune(s)
	return string(r[:max(0, n-1)]) + "…"
}

// splitCell splits s after at most n characters, preferably after a comma.
func splitCell(s string, n int) (head, rest string) {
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
	return string(r[:at]), strings.TrimLeft(string(r[at:]), " ")
}

// sanitize turns untrusted text, such as probe output, into one line without terminal control characters.
func sanitize(s string) string {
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

// wrap sanitizes and word-wraps text. The first line starts at column first, and the following lines are
// indented by indent.
func wrap(text string, first, indent int) string { return wrapTo(textWidth, text, first, indent) }

func wrapTo(width int, text string, first, indent int) string {
	var b strings.Builder
	col := first
	for i, w := range joinCommands(strings.Fields(sanitize(text)), width-indent) {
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

		// Split a word that is longer than a line. A URL or a path stays whole, so that it can be copied.
		isLocation := strings.ContainsAny(w, `/\`)
		for !isLocation && col+n > width && width-col > 0 {
			r := []rune(w)
			b.WriteString(string(r[:width-col]) + "\n" + strings.Repeat(" ", indent))
			w = string(r[width-col:])
			n -= width - col
			col = indent
		}
		b.WriteString(w)
		col += n
	}
	return b.String()
}

// joinCommands joins the words of each command in backticks, so that it stays on one line and can be copied. A command
// that is longer than maxWidth is left as it is, unless it has a path.
func joinCommands(words []string, maxWidth int) (joined []string) {
	hasOneBacktick := func(word string) bool { return strings.Count(word, "`") == 1 }
	opensCommand := func(word string) bool {
		return hasOneBacktick(word) && strings.HasPrefix(strings.TrimLeft(word, "("), "`")
	}
	for len(words) > 0 {
		// A stray backtick, as in the name of a file, must not pair with the beginning of the next command.
		count := 1
		if opensCommand(words[0]) {
			if end := 1 + slices.IndexFunc(words[1:], hasOneBacktick); !opensCommand(words[end]) {
				count += end
			}
		}

		// A shell would run the first line without its paths, and then execute the file on the second line.
		command := strings.Join(words[:count], " ")
		if utf8.RuneCountInString(command) <= maxWidth || strings.Contains(command, "/") {
			joined = append(joined, command)
		} else {
			joined = append(joined, words[:count]...)
		}
		words = words[count:]
	}
	return joined
}

// labelWidth is the column at which the text of an item starts.
const labelWidth = 9

// printItem prints a label and its text with a hanging indent.
func (e *env) printItem(label, text string) { e.printColoredItem("", label, text) }

func (e *env) printColoredItem(color, label, text string) {
	label = sanitize(label)
	pad := max(1, labelWidth-utf8.RuneCountInString(label))
	at := utf8.RuneCountInString(label) + pad
	e.printf("%s%s%s\n", e.colorize(bold, label), strings.Repeat(" ", pad),
		e.colorize(color, wrap(e.localizeTimes(text), at, min(at, labelWidth))))
}

func pluralize(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
