package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	columnsMax = 120 // a tab counts as one
	partsMax   = 3   // of a condition without a name
	// messageWordsMin is the number of words from which a string is a message.
	messageWordsMin = 3
)

// rule says what is wrong, and how to mend it.
type rule string

const (
	ruleParallel   rule = "parallel assignment; give each assignment its own line"
	ruleStatements rule = "several statements in a line; give each its own line"
	ruleHeader     rule = "assignment to a field or an element in a header; move it to the line before"
	ruleCondition  rule = "condition of four or more parts; give it, or some of its parts, a name"
	ruleLength     rule = "more than 120 columns, not counting a message; break the line"
)

// finding is reported if one of its lines has changed.
type finding struct {
	span
	rule rule
}

type checker struct {
	file     *token.File
	findings []finding
	// exempt is the width of the longest message in a line, by the line's number.
	exempt map[int]int
}

// check returns the findings of a whole file, in the order of their lines.
func check(path string, source []byte) ([]finding, error) {
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(tree) {
		return nil, err
	}
	c := &checker{file: files.File(tree.Pos()), exempt: map[int]int{}}
	for node := range ast.Preorder(tree) {
		c.visit(node)
	}
	for i, line := range strings.Split(string(source), "\n") {
		number := i + 1
		if utf8.RuneCountInString(line)-c.exempt[number] > columnsMax && !isDirective(line) {
			c.findings = append(c.findings, finding{span{number, number}, ruleLength})
		}
	}
	slices.SortStableFunc(c.findings, func(a, b finding) int { return a.first - b.first })
	return slices.Compact(c.findings), nil
}

// isDirective reports whether a line is a comment for a program, which can't be broken.
func isDirective(line string) bool {
	_, is := ast.ParseDirective(token.NoPos, line)
	return is
}

func (c *checker) visit(node ast.Node) {
	switch n := node.(type) {
	case *ast.AssignStmt:
		if len(n.Rhs) > 1 && !isSwap(n) {
			c.add(n.Pos(), n.TokPos, ruleParallel)
		}
	case *ast.ValueSpec:
		if len(n.Values) > 1 {
			c.add(n.Pos(), n.Pos(), ruleParallel)
		}
	case *ast.BlockStmt:
		c.checkStatements(n.List)
	case *ast.IfStmt:
		c.checkHeader(n.Init)
		c.checkCondition(n.Cond)
	case *ast.SwitchStmt:
		c.checkHeader(n.Init)
	case *ast.ForStmt:
		c.checkCondition(n.Cond)
	case *ast.CaseClause:
		for _, condition := range n.List {
			c.checkCondition(condition)
		}
	case *ast.BasicLit:
		c.exemptMessage(n)
	}
}

func (c *checker) add(from, to token.Pos, r rule) {
	c.findings = append(c.findings, finding{span{c.file.Line(from), c.file.Line(to)}, r})
}

// isSwap reports whether an assignment only exchanges the values of its targets.
func isSwap(a *ast.AssignStmt) bool {
	return a.Tok == token.ASSIGN && slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

func (c *checker) checkStatements(list []ast.Stmt) {
	for i := 1; i < len(list); i++ {
		if start := list[i].Pos(); c.file.Line(start) == c.file.Line(list[i-1].End()) {
			c.add(start, start, ruleStatements)
		}
	}
}

// checkHeader lets the header of an if or a switch assign only to plain variables.
func (c *checker) checkHeader(init ast.Stmt) {
	var targets []ast.Expr
	switch s := init.(type) {
	case *ast.AssignStmt:
		targets = s.Lhs
	case *ast.IncDecStmt:
		targets = []ast.Expr{s.X}
	}
	for _, target := range targets {
		if _, isVariable := target.(*ast.Ident); !isVariable {
			c.add(target.Pos(), target.Pos(), ruleHeader)
		}
	}
}

func (c *checker) checkCondition(condition ast.Expr) {
	if countParts(condition) > partsMax {
		c.add(condition.Pos(), condition.End(), ruleCondition)
	}
}

// countParts counts the operands that && and || join.
func countParts(condition ast.Expr) int {
	switch e := ast.Unparen(condition).(type) {
	case *ast.UnaryExpr:
		return countParts(e.X)
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			return countParts(e.X) + countParts(e.Y)
		}
	}
	return 1
}

// exemptMessage keeps a message in one piece, so that a search for it finds the code. A string of
// several lines is exempt too: a further line break would change it.
func (c *checker) exemptMessage(literal *ast.BasicLit) {
	lines := strings.Split(literal.Value, "\n")
	if len(lines) == 1 && len(strings.Fields(literal.Value)) < messageWordsMin {
		return
	}
	for i, line := range lines {
		number := c.file.Line(literal.Pos()) + i
		c.exempt[number] = max(c.exempt[number], utf8.RuneCountInString(line))
	}
}
