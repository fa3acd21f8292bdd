package web

import (
	"net/http"
	"slices"
	"strings"
)

// order is how the user has sorted a table. Its parameter is a column's label, after a minus for descending order.
type order struct {
	column     string // in lower case
	descending bool
	at         address
}

func orderOf(r *http.Request) order {
	column, descending := strings.CutPrefix(r.URL.Query().Get("sort"), "-")
	return order{column, descending, address(r.URL.Query())}
}

// heading is the link above a column.
type heading struct {
	Label, Class, URL string
	Sorted            string // as in aria-sort; empty: the table is not sorted by this column
}

// Of returns a column's heading. Its first click puts the largest numbers first, and the next one reverses the order.
func (o order) Of(label, class string) heading {
	h := heading{Label: label, Class: class}
	column := strings.ToLower(label)
	descends := slices.Contains(strings.Fields(class), "number")
	if column == o.column {
		h.Sorted = map[bool]string{false: "ascending", true: "descending"}[o.descending]
		descends = !o.descending
	}
	if descends {
		column = "-" + column
	}
	h.URL = o.at.With("sort", column)
	return h
}

// sortRows sorts by the chosen column, if the table has it.
func sortRows[R any](rows []R, o order, columns map[string]func(a, b R) int) {
	compare, known := columns[o.column]
	switch {
	case known && o.descending:
		slices.SortStableFunc(rows, func(a, b R) int { return compare(b, a) })
	case known:
		slices.SortStableFunc(rows, compare)
	}
}
