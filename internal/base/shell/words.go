package shell

import (
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/pattern"
	"mvdan.cc/sh/v3/syntax"
)

// Package expand can run out of memory on one hostile word, and it knows no unknown values, so it only matches patterns here.

// charge returns a text that is about to be copied, or Unknown if the budget is used up.
func (r *reader) charge(text string) string {
	if !r.spend(elementCost + len(text)) {
		return Unknown
	}
	return text
}

var (
	unquotedEscape = regexp.MustCompile(`(?s)\\(.)`)
	quotedEscape   = regexp.MustCompile("\\\\([\\\\\"$`])")
)

// expand returns the value of a word, without splitting it or matching file names. word may be nil.
func (r *reader) expand(word *syntax.Word) string {
	if word == nil {
		return ""
	}
	value := r.expandParts(word.Parts, unquotedEscape)
	if len(word.Parts) == 0 {
		return value
	}
	if first, isLiteral := word.Parts[0].(*syntax.Lit); isLiteral && strings.HasPrefix(first.Value+"/", "~/") {
		return r.lookUp("HOME") + strings.TrimPrefix(value, "~")
	}
	return value
}

func (r *reader) expandParts(parts []syntax.WordPart, escape *regexp.Regexp) string {
	var texts []string
	size := 0
	for _, part := range parts {
		text := Unknown
		switch p := part.(type) {
		case *syntax.Lit:
			text = escape.ReplaceAllString(r.charge(p.Value), "$1")
		case *syntax.SglQuoted:
			text = p.Value
		case *syntax.DblQuoted:
			text = r.expandParts(p.Parts, quotedEscape)
		case *syntax.ParamExp:
			text = r.expandParameter(p)
		}
		text = r.charge(strings.ReplaceAll(text, invalidText, Unknown))
		texts, size = append(texts, text), size+len(text)
		if r.remaining < 0 || size > maxValueBytes {
			r.remaining = -1
			return Unknown
		}
	}
	return joinParts(texts)
}

// joinParts concatenates the parts of a word. A part with Possible words becomes Unknown if it touches other text, because
// that text would belong to each alternative.
func joinParts(parts []string) string {
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	touchesNext := func(i int) bool {
		return i >= 0 && i+1 < len(parts) && !strings.ContainsAny(parts[i][len(parts[i])-1:]+parts[i+1][:1], " \t\n")
	}
	for i, part := range parts {
		if strings.Contains(part, Possible) && (touchesNext(i-1) || touchesNext(i)) {
			parts[i] = Unknown
		}
	}
	return strings.Join(parts, "")
}

func (r *reader) lookUp(name string) string {
	if value, isSet := r.Variables[name]; isSet {
		return r.charge(value)
	}
	if syntax.ValidName(name) {
		return Unset
	}
	return Unknown // It is an argument, or another parameter of the shell.
}

// isSet says whether a variable has a value. A script that asks this expects the variable from its own environment.
func (r *reader) isSet(name string, mayBeEmpty bool) outcome {
	value, isSet := r.Variables[name]
	switch {
	case !isSet && (len(r.Problems) > 0 || !syntax.ValidName(name)), strings.HasSuffix(value, Unknown):
		return undetermined
	default:
		return outcomeOf(value != "" || isSet && mayBeEmpty)
	}
}

func (r *reader) expandParameter(p *syntax.ParamExp) string {
	if p.Param == nil || p.Excl || p.Length || p.Index != nil || p.Slice != nil || p.Repl != nil {
		return Unknown
	}
	name := p.Param.Value
	if p.Exp == nil {
		return r.lookUp(name)
	}

	var ifSet, ifUnset string
	switch p.Exp.Op {
	case syntax.DefaultUnset, syntax.DefaultUnsetOrNull, syntax.AssignUnset, syntax.AssignUnsetOrNull:
		ifSet, ifUnset = r.lookUp(name), r.expand(p.Exp.Word)
	case syntax.AlternateUnset, syntax.AlternateUnsetOrNull:
		ifSet = r.expand(p.Exp.Word)
	case syntax.ErrorUnset, syntax.ErrorUnsetOrNull:
		return r.lookUp(name)
	case syntax.RemSmallPrefix, syntax.RemLargePrefix, syntax.RemSmallSuffix, syntax.RemLargeSuffix:
		return r.removePattern(p)
	default:
		return Unknown
	}

	value := ifSet
	switch r.isSet(name, !strings.HasPrefix(p.Exp.Op.String(), ":")) {
	case fails:
		value = ifUnset
	case undetermined:
		value = r.merge(ifSet, ifUnset)
	}
	if p.Exp.Op == syntax.AssignUnset || p.Exp.Op == syntax.AssignUnsetOrNull {
		r.Variables[name] = value
	}
	return value
}

// removePattern expands ${NAME#PATTERN} and its relatives, if the pattern is a literal.
func (r *reader) removePattern(p *syntax.ParamExp) string {
	const compileCost = 1 << 10 // for each byte of the pattern
	value := r.lookUp(p.Param.Value)
	if p.Exp.Word == nil || strings.Contains(value, Unknown) {
		return value
	}
	glob := p.Exp.Word.Lit()
	if glob == "" || glob[0] == '~' || !r.spend(len(glob)*min(budget/len(glob)+1, 2*compileCost+len(value))) {
		return Unknown
	}

	// Package expand panics if a pattern, such as [@-\:], translates to an invalid expression.
	expression, err := pattern.Regexp(glob, 0)
	if err == nil {
		_, err = regexp.Compile(expression)
	}
	if err != nil {
		return Unknown
	}
	rest, err := expand.Literal(&expand.Config{Env: expand.ListEnviron(p.Param.Value + "=" + value)}, &syntax.Word{Parts: []syntax.WordPart{p}})
	if err != nil {
		return Unknown
	}
	return rest
}

// test evaluates the arguments of the command "test".
func (r *reader) test(args []*syntax.Word) outcome {
	switch {
	case len(args) > 4:
		return undetermined
	case len(args) > 1 && args[0].Lit() == "!":
		return r.test(args[1:]).negated()
	case len(args) == 1:
		return r.testUnary("-n", args[0])
	case len(args) == 2:
		return r.testUnary(args[0].Lit(), args[1])
	case len(args) == 3:
		return r.testBinary(args[0], args[1].Lit(), args[2])
	}
	return undetermined
}

// testExpression evaluates [[ ... ]] with one operand.
func (r *reader) testExpression(expression syntax.TestExpr) outcome {
	if unary, isUnary := expression.(*syntax.UnaryTest); isUnary {
		if word, isWord := unary.X.(*syntax.Word); isWord {
			return r.testUnary(unary.Op.String(), word)
		}
	}
	return undetermined
}

func (r *reader) testBinary(left *syntax.Word, operator string, right *syntax.Word) outcome {
	a, b := r.expand(left), r.expand(right)
	if strings.Contains(a+b, Unknown) || operator != "=" && operator != "==" && operator != "!=" {
		return undetermined
	}
	return outcomeOf((a == b) == (operator != "!="))
}

func (r *reader) testUnary(operator string, operand *syntax.Word) outcome {
	value := r.expand(operand)
	isUnknown := strings.Contains(value, Unknown)
	switch operator {
	case "-z":
		return r.testUnary("-n", operand).negated()
	case "-n":
		if name := findSoleVariable(operand.Parts); name != "" {
			return r.isSet(name, false)
		}
		if !isUnknown {
			return outcomeOf(value != "")
		}

	// A file that exists is taken for readable, or for executable.
	case "-e", "-f", "-r", "-s", "-x", "-d":
		if isUnknown || !path.IsAbs(value) || !r.spend(fileCost) {
			return undetermined
		}
		info, err := r.files.Stat(path.Clean(value))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return fails
		case err == nil:
			return outcomeOf(!(operator == "-d" && !info.IsDir() || operator == "-f" && info.IsDir()))
		}
	}
	return undetermined
}

// findSoleVariable returns NAME for $NAME or "$NAME", and otherwise "".
func findSoleVariable(parts []syntax.WordPart) string {
	if len(parts) != 1 {
		return ""
	}
	switch p := parts[0].(type) {
	case *syntax.DblQuoted:
		return findSoleVariable(p.Parts)
	case *syntax.ParamExp:
		if p.Param != nil && p.Exp == nil && !p.Excl && !p.Length && p.Index == nil && p.Slice == nil && p.Repl == nil {
			return p.Param.Value
		}
	}
	return ""
}
