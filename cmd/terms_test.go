package cmd_test

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// formerTerms maps the words that messages no longer use to the terms of the manual's glossary. A word with
// a second meaning, such as registry or set, is matched only in phrases that leave no doubt.
var formerTerms = map[string]string{
	`holders?`:                          "primary",
	`([Aa]|[Tt]he|another) set|its set`: "application",
	`([Tt]he|restored) registry`:        "cluster store, or image registry",
	`guards?`:                           "access rule",
	`stand-ins?`:                        "surge instance",
	`taken back`:                        "rolled back",
	`(the|own|another) authority`:       "CA",
	`floor`:                             "minimum version",
	`keepers?`:                          "image host, log host or replicator",
	`copy service`:                      "replicator",
	`(make|free|of|no|has|lacks) room`:  "space",
}

// fixedTexts keep a former term, because something other than a person reads them.
var fixedTexts = []string{
	"Closed ports behind the guards of routes", "\n\n# This is a stand-in for ", // in unit files
	"stand-in ", " (stand-in)", "its set has no such unit now", // in the cells of tables
	"the cluster's own authority; clusterctl ingress ca --domains=DOMAIN prints its root", // scripts read ingress show
	"kept guards",               // the kind of a problem
	"say that there is no room", // the name of an action
}

// readsPreviousRelease matches the files that must know the words of the previous release.
var readsPreviousRelease = regexp.MustCompile(`/migrate/|/previous\.go$|\.pb\.go$`)

func TestMessagesUseTheTermsOfTheManual(t *testing.T) {
	patterns := map[*regexp.Regexp]string{}
	for former, term := range formerTerms {
		// Flags, paths and keys keep their names, so the word must stand alone.
		patterns[regexp.MustCompile(`(^|[\s(])(`+former+`)($|[\s,;:')]|\.(\s|$))`)] = term
	}
	positions := token.NewFileSet()
	for name, file := range parseForTextSearches(t, positions) {
		if readsPreviousRelease.MatchString(name) {
			continue
		}
		for node := range ast.Preorder(file) {
			text := messageIn(node)
			if text == "" {
				continue
			}
			for pattern, term := range patterns {
				if found := pattern.FindStringSubmatch(text); found != nil {
					t.Errorf("%s: the message says %q; write %s", positions.Position(node.Pos()), found[2], term)
				}
			}
		}
	}
}

// messageIn returns the text of a string literal for people; empty for other nodes, and for single words.
func messageIn(node ast.Node) string {
	literal, isLiteral := node.(*ast.BasicLit)
	if !isLiteral || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
	if !strings.Contains(text, " ") || slices.Contains(fixedTexts, text) {
		return ""
	}
	return text
}
