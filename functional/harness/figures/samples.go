package figures

import "slices"

// Sample is one measurement, in its row's unit.
type Sample struct {
	Row     string
	Product Product
	Round   int
	Value   float64
}

// Samples are the measurements of a run. A trial that failed leaves a gap.
type Samples []Sample

func (all Samples) of(row string, p Product) Samples {
	return slices.DeleteFunc(slices.Clone(all), func(s Sample) bool { return s.Row != row || s.Product != p })
}

// Median returns a product's median in a row, if it has samples there.
func (all Samples) Median(row string, p Product) (value float64, ok bool) {
	var values []float64
	for _, s := range all.of(row, p) {
		values = append(values, s.Value)
	}
	return median(values)
}

// ratios divides this build's samples by another product's, in the rounds that have both.
// A value of zero has measured nothing.
func (all Samples) ratios(row string, to Product) (ratios []float64) {
	for _, own := range all.of(row, Build) {
		for _, other := range all.of(row, to) {
			if own.Round == other.Round && min(own.Value, other.Value) > 0 {
				ratios = append(ratios, own.Value/other.Value)
			}
		}
	}
	return ratios
}

// Verdict compares this build with the release in a row.
func (all Samples) Verdict(r Row) Verdict {
	if r.Floor {
		return NoWorse
	}
	return Judge(all.ratios(r.Name, Release))
}

// ToRepeat returns the rows that need another round for their verdict.
func (all Samples) ToRepeat(rows []Row) []Row {
	return slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return all.Verdict(r) != LooksWorse })
}

func median(values []float64) (value float64, ok bool) {
	n := len(values)
	if n == 0 {
		return 0, false
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2, true
}
