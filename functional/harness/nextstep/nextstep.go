package nextstep

import (
	"regexp"
	"slices"
	"strings"
)

// Of returns the next step of the first problem that has the words; false if there is none.
func Of(status, words string) (next string, found bool) {
	for paragraph := range strings.SplitSeq(status, "\n\n") {
		for _, at := range step.FindAllStringSubmatchIndex(paragraph, -1) {
			if next = paragraph[at[2]:at[3]]; strings.Contains(paragraph[:at[0]], words) {
				return next, true
			}
		}
		if step.MatchString(paragraph) && strings.Contains(paragraph, words) { // a consequence, under its cause
			return next, true
		}
	}
	return "", false
}

var (
	step    = regexp.MustCompile(`(?m)^ +next: (.*)$`)
	command = regexp.MustCompile(`clusterctl (.*?)(?:[;,] | && | \(|$)`)
	word    = regexp.MustCompile(`'[^']*'|\S+`)
)

// Commands returns the arguments of each clusterctl command in a text. A command ends at
// punctuation, so prose that follows it directly becomes its arguments, as it would in a shell.
func Commands(text string) (all [][]string) {
	for _, found := range command.FindAllStringSubmatch(text, -1) {
		var args []string
		for _, w := range word.FindAllString(found[1], -1) {
			args = append(args, strings.Trim(w, "'"))
		}
		all = append(all, args)
	}
	return all
}

// Offers reports whether a next step has all the commands of a text, each with exactly its arguments.
func Offers(next, text string) bool {
	offered, wanted := Commands(next), Commands(text)
	for _, args := range wanted {
		if !slices.ContainsFunc(offered, func(other []string) bool { return slices.Equal(args, other) }) {
			return false
		}
	}
	return len(wanted) > 0
}

// Asks reports whether a command has only ended for lack of a terminal on which to confirm it.
func Asks(output string) bool {
	return strings.Contains(output, "no terminal") && strings.Contains(output, "--yes")
}
