package suggest

import (
	"iter"
	"slices"
	"strings"
)

// Word returns the word that the given one was most likely meant to be: a word
// that differs by a typo, that begins with it, or that it begins with. The result
// is empty when none is near.
func Word(to string, words iter.Seq[string]) string {
	best, distance := "", min(4, max(2, 1+len(to)/3))
	var extends []string // the words that begin with the given one
	begins := ""         // the longest word that the given one begins with
	lower := strings.ToLower(to)
	for word := range words {
		plain := strings.ToLower(word)
		switch {
		case len(lower) >= 3 && strings.HasPrefix(plain, lower):
			extends = append(extends, word)
		case len(plain) > len(begins) && len(plain) >= 4 && strings.HasPrefix(lower, plain):
			begins = word
		}
		if max(len(to), len(word))-min(len(to), len(word)) < distance {
			if d := edits(lower, plain); d < distance {
				best, distance = word, d
			}
		}
	}
	if distance <= 2 && best != "" {
		return best
	}
	if len(extends) > 0 && len(extends) <= 3 {
		return slices.MinFunc(extends, func(a, b string) int { return len(a) - len(b) })
	}
	if begins != "" {
		return begins
	}
	return best
}

// IsTypo reports whether two words differ by one slip of the hand.
func IsTypo(a, b string) bool {
	return max(len(a), len(b))-min(len(a), len(b)) <= 1 && edits(a, b) == 1
}

// edits counts the insertions, deletions, replacements and swaps of neighbours
// between two words.
func edits(a, b string) int {
	if len(a) > 64 {
		return len(a)
	}
	before, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		next := make([]int, len(b)+1)
		next[0] = i
		for j := 1; j <= len(b); j++ {
			cost := row[j-1]
			if a[i-1] != b[j-1] {
				cost = 1 + min(row[j-1], row[j], next[j-1])
			}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cost = min(cost, before[j-2]+1)
			}
			next[j] = cost
		}
		before, row = row, next
	}
	return row[len(b)]
}
