package manual

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const (
	// hitsMax and excerptWordsMax keep the result of a search on about one screen.
	hitsMax         = 6
	excerptWordsMax = 22

	// subjectWeight makes a section or a table's row about the words count more than a few mentions.
	subjectWeight = 5

	// wordsMax bounds the time of a search, as for a pasted text.
	wordsMax = 20
)

// hit is a page that has all words of a search in one paragraph, table row or heading.
type hit struct {
	topic   string
	excerpt string
	score   int
}

// Search prints the pages for users that have these words, best first; false: no page has them.
func Search(w io.Writer, text string) (found bool, err error) {
	hits := search(text)
	if len(hits) == 0 {
		return false, nil
	}
	var out strings.Builder
	for _, h := range hits[:min(len(hits), hitsMax)] {
		fmt.Fprintf(&out, "clusterctl help %s\n%s", h.topic, folded("    ", "    ", h.excerpt))
	}
	if len(hits) > hitsMax {
		var others []string
		for _, h := range hits[hitsMax:] {
			others = append(others, h.topic)
		}
		out.WriteString(folded("", "    ", "Also in: "+strings.Join(others, ", ")))
	}
	_, err = io.WriteString(w, out.String())
	return true, err
}

func search(text string) []hit {
	patterns := wordPatterns(text)
	if len(patterns) == 0 || len(patterns) > wordsMax {
		return nil
	}
	var hits []hit
	for _, topic := range Names() {
		if h := searchPage(topic, patterns); h.score > 0 {
			hits = append(hits, h)
		}
	}
	slices.SortStableFunc(hits, func(a, b hit) int { return b.score - a.score }) // guides first among equals
	return hits
}

// wordPatterns match the beginnings of words in any case, so that "wildcards" finds "Wildcard".
func wordPatterns(text string) []*regexp.Regexp {
	var patterns []*regexp.Regexp
	isSeparator := func(r rune) bool { return r == ' ' || r == '-' }
	for _, word := range strings.FieldsFunc(strings.ToValidUTF8(text, "?"), isSeparator) {
		if len(word) > len("dns") && !strings.HasSuffix(word, "ss") {
			word = strings.TrimSuffix(word, "s")
		}
		patterns = append(patterns, regexp.MustCompile(`(?i)(^|[^a-z0-9])`+regexp.QuoteMeta(word)))
	}
	return patterns
}

func searchPage(topic string, patterns []*regexp.Regexp) hit {
	hasAll := func(text string) bool {
		return !slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return !p.MatchString(text) })
	}
	h := hit{topic: topic}
	var mention, subject string // the first of each
	for line := range strings.Lines(link().ReplaceAllString(page(topic), "$1")) {
		if !hasAll(line) {
			continue
		}
		shown := excerpt(line, patterns[0])
		h.score++
		mention = cmp.Or(mention, shown)
		switch {
		case strings.HasPrefix(line, "##") || line == "# "+title(topic)+"\n":
			h.score += subjectWeight
			subject = cmp.Or(subject, "Section: "+shown)
		case strings.HasPrefix(line, "|") && hasAll(cells(line)[0]):
			h.score += subjectWeight
			subject = cmp.Or(subject, shown)
		}
	}
	h.excerpt = cmp.Or(subject, mention)
	return h
}

// excerpt is the part of a line around the first match, without the signs of Markdown.
func excerpt(line string, pattern *regexp.Regexp) string {
	line = strings.NewReplacer("**", "", " | ", ": ").Replace(strings.Trim(line, "#|- \n"))
	words := strings.Fields(line)
	at := slices.IndexFunc(words, pattern.MatchString)
	first := max(0, min(at-excerptWordsMax/3, len(words)-excerptWordsMax))
	end := min(len(words), first+excerptWordsMax)
	shown := strings.Join(words[first:end], " ")
	if first > 0 {
		shown = "… " + shown
	}
	if end < len(words) {
		shown += " …"
	}
	return shown
}
