package figures

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Product is a column of a table.
type Product string

// The products that can be measured.
const (
	Build   Product = "clusterd" // of this source tree
	Release Product = "release"  // an earlier clusterd
	Swarm   Product = "Swarm"
	Compose Product = "Compose"
)

// SelectProducts reads a list of products, in any case. An empty list selects this build and its peers.
func SelectProducts(list string) ([]Product, error) {
	all := []Product{Build, Swarm, Compose, Release}
	var selected []Product
	for _, name := range splitList(list) {
		i := slices.IndexFunc(all, func(p Product) bool { return strings.EqualFold(string(p), name) })
		if i < 0 {
			return nil, fmt.Errorf("select product %q: there is none; name one of %v", name, all)
		}
		selected = append(selected, all[i])
	}
	if len(selected) == 0 {
		return []Product{Build, Swarm, Compose}, nil
	}
	return selected, nil
}

// IsAtLeast says whether the first version in a program's output is oldest, or newer.
func IsAtLeast(output, oldest string) bool {
	return slices.Compare(firstVersion(output), firstVersion(oldest)) >= 0
}

func firstVersion(text string) (numbers []int) {
	for part := range strings.SplitSeq(regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(text), ".") {
		n, _ := strconv.Atoi(part) // a text without a version has version 0
		numbers = append(numbers, n)
	}
	return numbers
}
