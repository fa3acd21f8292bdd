package manual

import (
	"embed"
	"fmt"
	"io"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Pages are the manual, a file for each topic, as it is read on the web, too.
//
//go:embed pages/*/*.md
var pages embed.FS

// title is a page's first line. Every run of clusterctl lists the titles, so the rest of
// the page isn't read.
func title(name string) string {
	f, err := pages.Open("pages/" + Path(name))
	if err != nil {
		return ""
	}
	defer f.Close()
	first := make([]byte, 200)
	n, _ := io.ReadFull(f, first) // a page may be shorter
	line, _, _ := strings.Cut(string(first[:n]), "\n")
	return strings.TrimPrefix(line, "# ")
}

// Show prints a page for a terminal; false: there is none of that name.
func Show(w io.Writer, name string) (found bool, err error) {
	text := page(name)
	if text == "" {
		return false, nil
	}
	_, err = io.WriteString(w, plain(text))
	return true, err
}

// page is a page's text without its comments; empty: there is none of that name.
func page(name string) string {
	text, err := pages.ReadFile("pages/" + Path(name))
	if err != nil {
		return ""
	}
	return comments().ReplaceAllString(string(text), "")
}

var (
	// comments are for the test that types a page's commands. A browser doesn't show them either.
	comments = lazy.Regexp(`(?m)(^<!--.*-->\n)+\n?`)

	link  = lazy.Regexp(`\[((?:[^][]|\[[^]]*\])+)\]\(([^)]+)\)`) // its text may name a [Section]
	table = lazy.Regexp(`(?m)(^\|.*\n)+`)
	own   = lazy.Regexp(`^(?:\.\./[a-z]+/)?([a-z-]+)\.md(#.*)?$`)
)

// unlinked replaces each link to another page by the command that shows it.
func unlinked(text string) string {
	return link().ReplaceAllStringFunc(text, func(l string) string {
		parts := link().FindStringSubmatch(l)
		if to := own().FindStringSubmatch(parts[2]); to != nil {
			return fmt.Sprintf("%s (clusterctl help %s)", parts[1], to[1])
		}
		return parts[1]
	})
}

// manualPage is a page in the form of man, in section 7.
func manualPage(name string) []byte {
	_, text, _ := strings.Cut(unlinked(page(name)), "\n")
	head := fmt.Sprintf("%% clusterd-%s 7 \"\" clusterd clusterd\n\n# NAME\nclusterd-%[1]s - %s\n\n# DESCRIPTION\n", name, title(name))
	return md2man.Render([]byte(head + table().ReplaceAllStringFunc(text, listed)))
}

// listed turns a table into a list with an entry for each row. man doesn't fit the columns
// of a table to the terminal.
func listed(table string) string {
	var list strings.Builder
	lines := strings.Split(strings.TrimSpace(table), "\n")
	titles := cells(lines[0])
	for _, line := range lines[min(2, len(lines)):] {
		row := cells(line)
		fmt.Fprintf(&list, "%s\n: %s\n\n", row[0], strings.Join(labelled(titles, row), " · "))
	}
	return list.String()
}
