// Package shell finds the variables that a script such as setenv.sh sets, without running it.
//
// It follows assignments, functions, sourced scripts and the tests of strings and files. No program is started and no
// file is written. What only a run would show, such as the output of a command, becomes Unknown. The script may be
// hostile, so all work is charged to one budget.
package shell

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// These marks appear in values. Each of them ends with Unknown, so a caller need not tell them apart.
const (
	Unknown  = "${?}"           // It stands for a part that cannot be determined.
	Unset    = "${-}" + Unknown // It stands for a variable that is empty, unless the shell or a start script provides it.
	Possible = "${!}" + Unknown // It follows a word that the value has only under an unknown condition.
)

// MaxScriptBytes limits one script.
const MaxScriptBytes = 64 << 10

const (
	// A byte that is copied costs one unit of the budget, and the other operations cost more.
	budget        = 16 << 20
	statementCost = 128
	elementCost   = 32 // for a part of a word, a variable that is copied, or a word that is merged
	parsedCost    = 16 // for each byte of a script
	fileCost      = 64 << 10

	maxValueBytes = 128 << 10 // Linux passes no longer variable to a program.
	maxDepth      = 100       // of nested statements, including those of functions and sourced scripts
)

// These errors say why a script was not followed to its end. They never quote it.
var (
	ErrTooLarge      = fmt.Errorf("it is larger than %d KiB", MaxScriptBytes>>10)
	ErrTooComplex    = errors.New("it is too complex")
	ErrSyntax        = errors.New("its syntax is not understood")
	ErrHiddenCommand = errors.New("it runs commands that are known only at run time")

	errPanic = errors.New("the reader has failed")
)

// Files gives a Reader access to the files that a script sources or tests. Paths are absolute.
type Files interface {
	ReadFile(path string, limit int64) ([]byte, error)
	Stat(path string) (fs.FileInfo, error)
}

// Result is the outcome of Read.
type Result struct {
	Variables map[string]string // It includes those that are not exported.
	// Problems has the scripts that could not be followed completely. A script that does not exist is no problem.
	Problems map[string]error
}

// Read returns the variables that a shell with the environment env has after it has sourced a script.
func Read(files Files, script string, env map[string]string) (result Result) {
	r := reader{files: files, remaining: budget, functions: map[string]*syntax.Stmt{},
		Result: Result{Variables: map[string]string{}, Problems: map[string]error{}}}
	maps.Copy(r.Variables, env)

	// The service's user may own the script, and must not be able to crash the caller with a fault of the library.
	defer func() {
		if recover() != nil {
			result, r.Problems[script] = r.Result, errPanic
		}
	}()
	r.source(script)
	if r.remaining < 0 {
		r.Problems[script] = ErrTooComplex
	}
	return r.Result
}

type reader struct {
	Result
	files     Files
	functions map[string]*syntax.Stmt
	script    string // that is being read
	remaining int    // of the budget
	depth     int
	hasLeft   bool // The current function or script has reached "return".

	returned []map[string]string // The variables at each "return" that the current function or script may have taken.
	shadowed map[string]*string  // What the local variables of the current function hide. It is nil outside functions.
}

// An outcome is the exit status of a statement, as far as it is known.
type outcome int

const (
	undetermined outcome = iota
	succeeds
	fails
)

func outcomeOf(isSuccess bool) outcome {
	if isSuccess {
		return succeeds
	}
	return fails
}

func (o outcome) negated() outcome {
	if o == undetermined {
		return o
	}
	return outcomeOf(o == fails)
}

// spend charges work to the budget, and reports whether it may be done.
func (r *reader) spend(cost int) bool {
	r.remaining = max(-1, r.remaining-cost)
	return r.remaining >= 0
}

func (r *reader) source(script string) {
	if !path.IsAbs(script) || strings.Contains(script, Unknown) {
		r.Problems[r.script] = ErrHiddenCommand
		return
	}
	if !r.spend(fileCost) {
		return
	}
	script = path.Clean(script)
	text, err := r.files.ReadFile(script, MaxScriptBytes+1)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return
	case err != nil:
		r.Problems[script] = err
		return
	case len(text) > MaxScriptBytes:
		r.Problems[script], text = ErrTooLarge, text[:bytes.LastIndexByte(text, '\n')+1]
	}
	if !r.spend(parsedCost * len(text)) {
		return
	}

	// A shell accepts any encoding, but the parser only UTF-8.
	text = bytes.ToValidUTF8(text, []byte(invalidText))

	// Like a shell, the reader carries out the statements before a syntax error.
	caller := r.script
	r.script = script
	r.runUntilReturn(func() {
		for statement, err := range syntax.NewParser().StmtsSeq(shallowReader{bytes.NewReader(text)}) {
			if err == nil {
				r.run(statement)
			} else if r.Problems[script] == nil {
				r.Problems[script] = describeSyntaxError(err)
			}
		}
	})
	r.script = caller
}

// invalidText replaces the bytes of a script that are not UTF-8.
const invalidText = "\uFFFD"

// describeSyntaxError keeps only the line of a parser's error, whose text may quote a password.
func describeSyntaxError(err error) error {
	var position syntax.Pos
	if e, isParseError := errors.AsType[syntax.ParseError](err); isParseError {
		position = e.Pos
	} else if e, isOtherDialect := errors.AsType[syntax.LangError](err); isOtherDialect {
		position = e.Pos
	} else {
		return ErrTooComplex // See shallowReader.
	}
	return fmt.Errorf("%w in line %d", ErrSyntax, position.Line())
}

// runUntilReturn follows the body of a function or script, and merges the variables of all ways to leave it.
func (r *reader) runUntilReturn(body func()) {
	outer := r.returned
	r.returned = nil
	body()
	for _, variables := range r.returned {
		r.mergeVariables(variables)
	}
	r.returned, r.hasLeft = outer, false
}

func (r *reader) runFunction(body *syntax.Stmt) {
	outer := r.shadowed
	r.shadowed = map[string]*string{}
	r.runUntilReturn(func() { r.run(body) })
	for name, value := range r.shadowed { // order-free: the variables are independent
		delete(r.Variables, name)
		if value != nil {
			r.Variables[name] = *value
		}
	}
	r.shadowed = outer
}

// declare follows "export", "local" and their relatives.
func (r *reader) declare(c *syntax.DeclClause) {
	isLocal := r.shadowed != nil && slices.Contains([]string{"local", "declare", "typeset"}, c.Variant.Value)
	for _, a := range c.Args {
		switch {
		case !isLocal || !r.spend(elementCost):
		case a.Name == nil:
			isLocal = !strings.Contains(r.expand(a.Value), "g") // The option -g declares global variables.
		default:
			r.shadow(a.Name.Value)
		}
	}
	r.assign(c.Args)
}

// shadow makes a variable local to the current function.
func (r *reader) shadow(name string) {
	if _, isLocal := r.shadowed[name]; isLocal {
		return
	}
	r.shadowed[name] = nil
	if value, isSet := r.Variables[name]; isSet {
		r.shadowed[name] = &value
	}
}

// A shallowReader ends the input of a parser that has recursed too deeply. The parser has no limit of its own, and would need
// 256 MiB of stack for a script of parentheses. It reads 1 KiB at a time.
type shallowReader struct{ io.Reader }

func (s shallowReader) Read(buffer []byte) (int, error) {
	const maxFrames = 2_000
	if runtime.Callers(maxFrames, make([]uintptr, 1)) > 0 {
		return 0, ErrTooComplex
	}
	return s.Reader.Read(buffer)
}

// run follows statements, and returns the outcome of the last one.
func (r *reader) run(statements ...*syntax.Stmt) (last outcome) {
	if r.depth >= maxDepth {
		r.Problems[r.script] = ErrTooComplex
		return undetermined
	}
	r.depth++
	defer func() { r.depth-- }()

	for _, s := range statements {
		if r.hasLeft || !r.spend(statementCost) {
			return undetermined
		}
		last = undetermined
		if !s.Background {
			last = r.runCommand(s.Cmd)
		}
		if s.Negated {
			last = last.negated()
		}
	}
	return last
}

// runCommand ignores pipelines and subshells, because they cannot set a variable of the script.
func (r *reader) runCommand(command syntax.Command) outcome {
	switch c := command.(type) {
	case *syntax.CallExpr:
		return r.call(c)
	case *syntax.DeclClause:
		r.declare(c)
	case *syntax.Block:
		return r.run(c.Stmts...)
	case *syntax.FuncDecl:
		if c.Name != nil {
			r.functions[c.Name.Value] = c.Body
		}
	case *syntax.TestClause:
		return r.testExpression(c.X)
	case *syntax.IfClause:
		r.runIf(c)
	case *syntax.CaseClause:
		r.runCase(c.Items)

	case *syntax.BinaryCmd:
		if c.Op != syntax.AndStmt && c.Op != syntax.OrStmt {
			return undetermined
		}
		left, decisive := r.run(c.X), outcomeOf(c.Op == syntax.OrStmt)
		if left == decisive {
			return left
		}
		if left != undetermined {
			return r.run(c.Y)
		}
		r.runEither(func() { r.run(c.Y) }, func() {})

	case *syntax.WhileClause:
		r.run(c.Cond...)
		r.runEither(func() { r.run(c.Do...) }, func() {})
	case *syntax.ForClause:
		if loop, isList := c.Loop.(*syntax.WordIter); isList {
			r.Variables[loop.Name.Value] = Unknown
		}
		r.runEither(func() { r.run(c.Do...) }, func() {})
	}
	return undetermined
}

// runIf follows an "if" or "elif", or an "else", which has no condition.
func (r *reader) runIf(c *syntax.IfClause) {
	if c == nil || !r.spend(statementCost) {
		return
	}
	condition := succeeds
	if len(c.Cond) > 0 {
		condition = r.run(c.Cond...)
	}
	switch condition {
	case succeeds:
		r.run(c.Then...)
	case fails:
		r.runIf(c.Else)
	default:
		r.runEither(func() { r.run(c.Then...) }, func() { r.runIf(c.Else) })
	}
}

// runCase takes any item for possible. Scripts usually select by their argument or by the name of the host.
func (r *reader) runCase(items []*syntax.CaseItem) {
	if len(items) > 0 {
		r.runEither(func() { r.run(items[0].Stmts...) }, func() { r.runCase(items[1:]) })
	}
}

// runEither follows two alternatives, of which the shell would choose one.
func (r *reader) runEither(first, second func()) {
	if !r.spend(statementCost + 2*elementCost*len(r.Variables)) {
		return
	}
	before := maps.Clone(r.Variables)
	first()
	afterFirst, hasFirstLeft := r.Variables, r.hasLeft
	r.Variables, r.hasLeft = before, false
	second()

	switch {
	case hasFirstLeft == r.hasLeft:
		r.mergeVariables(afterFirst)
	case hasFirstLeft:
		r.returned = append(r.returned, afterFirst)
	default:
		r.returned = append(r.returned, r.Variables)
		r.Variables, r.hasLeft = afterFirst, false
	}
}

// mergeVariables adds the values of an alternative to the current ones.
func (r *reader) mergeVariables(other map[string]string) {
	if !r.spend(elementCost * (len(other) + len(r.Variables))) {
		return
	}
	for name := range r.Variables {
		other[name] += "" // An unset variable counts as empty.
	}
	for name, value := range other { // order-free: the variables are independent
		r.Variables[name] = r.merge(value, r.Variables[name])
	}
}

// merge returns a value with the words of two alternatives. Those that only one of them has are marked as Possible.
func (r *reader) merge(a, b string) string {
	if a == b {
		return a
	}
	if !r.spend(elementCost * (len(a) + len(b)) / 8) {
		return Unknown
	}
	const inA, inB = 1, 2
	wordsA, wordsB, places := strings.Fields(a), strings.Fields(b), map[string]int{}
	for _, word := range wordsA {
		places[word] |= inA
	}
	for _, word := range wordsB {
		places[word] |= inB
	}

	words := append(wordsA, slices.DeleteFunc(wordsB, func(word string) bool { return places[word] != inB })...)
	for i, word := range words {
		if places[word] != inA|inB && !strings.HasSuffix(word, Unknown) {
			words[i] += Possible
		}
	}
	return strings.Join(words, " ")
}

// call follows a simple command. An assignment before a command applies only to that command.
func (r *reader) call(c *syntax.CallExpr) outcome {
	if len(c.Args) == 0 {
		r.assign(c.Assigns)
		return undetermined
	}
	name, args := c.Args[0].Lit(), c.Args[1:]
	if body := r.functions[name]; body != nil {
		r.runFunction(body)
		return undetermined
	}

	switch name {
	case ".", "source":
		if len(args) > 0 {
			r.source(r.expand(args[0]))
		}
	case "eval":
		r.Problems[r.script] = ErrHiddenCommand
	case "return": // "exit" is ignored, because the service would not start. Its condition has probably been misjudged.
		r.hasLeft = true
	case "unset":
		for _, arg := range args {
			delete(r.Variables, r.expand(arg))
		}
	case "read":
		for _, arg := range args {
			r.Variables[r.expand(arg)] = Unknown
		}
	case ":", "true", "false": // As in `: "${NAME:=value}"`.
		for _, arg := range args {
			r.expand(arg)
		}
		return outcomeOf(name != "false")
	case "test":
		return r.test(args)
	case "[":
		return r.test(args[:max(0, len(args)-1)])
	}
	return undetermined
}

func (r *reader) assign(assignments []*syntax.Assign) {
	for _, a := range assignments {
		switch {
		case !r.spend(elementCost):
		case a.Name == nil: // An option, or a quoted assignment as in `export "NAME=value"`.
			if name, value, isAssignment := strings.Cut(r.expand(a.Value), "="); isAssignment && syntax.ValidName(name) {
				r.Variables[name] = value
			}
		case a.Naked:
		case a.Array != nil, a.Index != nil:
			r.Variables[a.Name.Value] = Unknown
		case a.Append:
			r.Variables[a.Name.Value] = joinParts([]string{r.charge(r.Variables[a.Name.Value]), r.expand(a.Value)})
		default:
			r.Variables[a.Name.Value] = r.expand(a.Value)
		}
	}
}
