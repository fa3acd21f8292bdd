package figures

import (
	"fmt"
	"strings"
)

// Format writes a value with the row's unit, and with fewer decimals the larger it is.
func (r Row) Format(value float64) string {
	decimals := 0
	switch {
	case value < 3:
		decimals = 2
	case value < 100:
		decimals = 1
	}
	return fmt.Sprintf("%.*f %s", decimals, value, r.Unit)
}

// PeerTable returns medians, ratios and goals in Markdown. The manual has this table without the goals.
func (all Samples) PeerTable(rows []Row, products []Product) string {
	text := heading(products, "Ratio", "Goal")
	for _, r := range rows {
		var ratioCell, goalCell string
		ratio, ok := median(all.ratios(r.Name, r.Peer))
		if ok {
			ratioCell = fmt.Sprintf("%.2f of %s", ratio, r.Peer)
		}
		if r.Goal > 0 {
			goalCell = fmt.Sprintf("%.2f", r.Goal)
			if ratio > r.Goal {
				goalCell += ", missed"
			}
		}
		text += line(append(all.medians(r, products), ratioCell, goalCell))
	}
	return text
}

// ReleaseTable returns medians, each round's ratio and the verdicts in Markdown.
func (all Samples) ReleaseTable(rows []Row) string {
	products := []Product{Build, Release}
	text := heading(products, "Ratio in each round", "Verdict")
	for _, r := range rows {
		ratios := strings.Trim(fmt.Sprintf("%.2f", all.ratios(r.Name, Release)), "[]")
		text += line(append(all.medians(r, products), ratios, string(all.Verdict(r))))
	}
	return text
}

func (all Samples) medians(r Row, products []Product) []string {
	cells := []string{r.Title}
	for _, p := range products {
		cell := ""
		if value, ok := all.Median(r.Name, p); ok {
			cell = r.Format(value)
		}
		cells = append(cells, cell)
	}
	return cells
}

func heading(products []Product, more ...string) string {
	cells := []string{"What"}
	for _, p := range products {
		cells = append(cells, string(p))
	}
	cells = append(cells, more...)
	return line(cells) + strings.Repeat("|---", len(cells)) + "|\n"
}

func line(cells []string) string {
	return strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |\n", "  ", " ")
}
