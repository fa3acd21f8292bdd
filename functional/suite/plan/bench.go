package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// Benchmarks reads ROWS=. A word in lower case is a row of the tables that compare products, which
// BenchmarkPeers measures unless a benchmark is named. Any other word is the name of a benchmark
// without its prefix, and may have wildcards. No word selects all benchmarks.
func Benchmarks(tests []listing.Test, list string) (chosen []Job, rows []string, err error) {
	var names []string
	for _, word := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		if first := rune(word[0]); unicode.IsLower(first) || unicode.IsDigit(first) {
			rows = append(rows, word)
		} else {
			names = append(names, strings.TrimPrefix(word, "Benchmark"))
		}
	}
	if names == nil && rows != nil {
		names = []string{"Peers"}
	}
	var known []string
	matched := map[string]bool{}
	for _, t := range tests {
		short, isBenchmark := strings.CutPrefix(t.Name, "Benchmark")
		if !isBenchmark || t.Has(listing.Inside) {
			continue
		}
		known = append(known, short)
		isChosen := names == nil
		for _, name := range names {
			if matches, _ := path.Match(name, short); matches { // a bad pattern is refused below
				matched[name] = true
				isChosen = true
			}
		}
		if isChosen && t.Has(listing.Lab) {
			chosen = append(chosen, Job{t, Lab})
		} else if isChosen {
			chosen = append(chosen, Job{t, Plain})
		}
	}
	for _, name := range names {
		if !matched[name] {
			return nil, nil, fmt.Errorf("ROWS=: there is no benchmark %s; name one of %v", name, listing.Set(known))
		}
	}
	if rows != nil && !slices.ContainsFunc(chosen, Job.TakesRows) {
		return nil, nil, fmt.Errorf("ROWS=: only Peers and Compare have rows such as %s; add one of them", rows[0])
	}
	return chosen, rows, nil
}

// TakesRows reports whether j is a benchmark with the flag -bench-rows.
func (j Job) TakesRows() bool { return j.Name == "BenchmarkPeers" || j.Name == "BenchmarkCompare" }
