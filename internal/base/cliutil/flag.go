package cliutil

import (
	"cmp"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
)

// DescribeFlag returns a label such as "--output, -o FORMAT" and the flag's usage text with its default value. A word
// in backticks in the usage text names the value.
func DescribeFlag(f cli.Flag) (label, usage string) {
	doc, ok := f.(cli.DocGenerationFlag)
	if !ok {
		return f.Names()[0], ""
	}
	usage, placeholder := doc.GetUsage(), ""
	if before, rest, ok := strings.Cut(usage, "`"); ok {
		p, after, _ := strings.Cut(rest, "`")
		usage, placeholder = before+p+after, p
	}
	def := ""
	switch t := f.(type) {
	case *cli.StringFlag:
		def = t.Value
	case DurationFlag:
		def = t.DefaultText
		if t.Value != 0 {
			def = timefmt.Setting(t.Value)
		}
		placeholder = cmp.Or(placeholder, "DURATION")
	case *cli.IntFlag:
		def = fmt.Sprint(t.Value)
		placeholder = cmp.Or(placeholder, "N")
	}
	if def != "" && !strings.Contains(usage, "(default") {
		usage += " (default: " + def + ")"
	}
	var names []string
	for _, n := range f.Names() {
		names = append(names, FlagWithDashes(n))
	}
	label = strings.Join(names, ", ")
	if doc.TakesValue() {
		label += " " + cmp.Or(placeholder, strings.ToUpper(f.Names()[0]))
	}
	return label, usage
}

// FlagWithDashes returns a flag name as it is typed, such as -o or --output.
func FlagWithDashes(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// FindFlag returns the flag with the given name or alias, or nil.
func FindFlag(flags []cli.Flag, name string) cli.Flag {
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}

// DurationFlag is a cli.DurationFlag that also accepts days. Prepare converts all duration flags to this type.
type DurationFlag struct{ *cli.DurationFlag }

// Apply implements cli.Flag.
func (f DurationFlag) Apply(set *flag.FlagSet) error {
	if err := f.DurationFlag.Apply(set); err != nil {
		return err
	}
	for _, name := range f.Names() {
		registered := set.Lookup(name)
		registered.Value = durationValue{registered.Value}
	}
	return nil
}

// durationValue converts days to a form that the wrapped value accepts.
type durationValue struct{ flag.Value }

func (v durationValue) Set(s string) error {
	d, err := timefmt.ParseDuration(s)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// These patterns match the errors of package flag, which has no error types.
var (
	invalidValuePattern  = regexp.MustCompile(`^invalid value (".*") for flag -([\w-]+): `)
	missingValuePattern  = regexp.MustCompile(`^flag needs an argument: -(.*)`)
	undefinedFlagPattern = regexp.MustCompile(`^flag provided but not defined: -(.*)`)
)

// FlagError is an error of the flag parser, in words for users.
type FlagError struct {
	Message string
	Hint    string // What to do. It may be empty.
}

// ExplainFlagError rewords an error of the flag parser. flags are the flags that the command accepts.
func ExplainFlagError(err error, flags []cli.Flag) FlagError {
	message := strings.TrimSuffix(err.Error(), "\n")
	if m := invalidValuePattern.FindStringSubmatch(message); m != nil {
		switch FindFlag(flags, m[2]).(type) {
		case DurationFlag:
			return FlagError{Message: fmt.Sprintf("%s %s is not a duration", FlagWithDashes(m[2]), m[1]),
				Hint: "use a duration such as 90s, 30m, 2h or 7d"}
		case *cli.IntFlag, *cli.Uint64Flag:
			return FlagError{Message: fmt.Sprintf("%s %s is not a number", FlagWithDashes(m[2]), m[1]),
				Hint: "use a whole number such as 3"}
		}
	}
	if m := missingValuePattern.FindStringSubmatch(message); m != nil {
		return FlagError{Message: FlagWithDashes(m[1]) + " needs a value"}
	}
	m := undefinedFlagPattern.FindStringSubmatch(message)
	if m == nil {
		return FlagError{Message: message}
	}
	var names []string
	for _, f := range flags {
		names = append(names, f.Names()...)
	}
	explained := FlagError{Message: "unknown option " + FlagWithDashes(m[1])}
	if meant := text.ClosestMatch(m[1], names); meant != "" {
		explained.Hint = "did you mean " + FlagWithDashes(meant) + "?"
	}
	return explained
}
