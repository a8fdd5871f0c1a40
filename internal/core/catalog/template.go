package catalog

import (
	"strings"
	"time"
)

// expand fills in a template. The package comment describes the syntax. Values are inserted literally, so they may
// contain braces.
func expand(template string, args Args, formatTime TimeFormat) string {
	var out strings.Builder
	for template != "" {
		required, rest, _ := strings.Cut(template, "[[")
		text, _ := fill(required, args, formatTime)
		out.WriteString(text)

		var optional string
		optional, template, _ = strings.Cut(rest, "]]")
		if text, complete := fill(optional, args, formatTime); complete {
			out.WriteString(text)
		}
	}
	return strings.TrimSpace(out.String())
}

// fill replaces the placeholders of a template without optional parts, and reports whether each had a value. A
// placeholder without a value is displayed as its name in capitals, as in a usage line.
func fill(template string, args Args, formatTime TimeFormat) (text string, complete bool) {
	var out strings.Builder
	complete = true
	for {
		literal, rest, found := strings.Cut(template, "{")
		out.WriteString(literal)
		if !found {
			return out.String(), complete
		}
		var placeholder string
		placeholder, template, _ = strings.Cut(rest, "}")
		name, format, _ := strings.Cut(placeholder, ":")
		value := args[name]
		if name != "details" && name != "advice" {
			value = strings.ReplaceAll(value, "`", "'")
		}
		if fallback, exists := strings.CutPrefix(format, "or="); exists && value == "" {
			value = fallback
		}
		if value == "" {
			complete = false
			value = strings.ToUpper(name)
		}
		if others, last, isList := strings.CutLast(value, ", "); format == "and" && isList {
			value = others + " and " + last
		}
		if format == "time" && formatTime != nil {
			if at, err := time.Parse(time.RFC3339, value); err == nil {
				value = formatTime(at)
			}
		}
		out.WriteString(value)
	}
}
