package figures

// Verdict is the result of comparing a row of this build with that of a release.
type Verdict string

// The verdicts, as the table prints them.
const (
	Unmeasured Verdict = "NOT MEASURED"
	NoWorse    Verdict = "ok"
	LooksWorse Verdict = "looks worse" // another round is needed
	Worse      Verdict = "WORSE"
)

const (
	ratioMax = 1.1
	// RoundsToConfirm is the number of rounds after which no row only looks worse.
	RoundsToConfirm = 3
)

// Judge takes each round's ratio of this build to the release. A row is worse if it is over 10 %
// worse in at least three rounds, and in three quarters of all. With a mere majority, noise in
// one of so many rows would fail most runs.
func Judge(ratios []float64) Verdict {
	worse := 0
	for _, ratio := range ratios {
		if ratio > ratioMax {
			worse++
		}
	}
	switch {
	case len(ratios) == 0:
		return Unmeasured
	case 4*worse < 3*len(ratios):
		return NoWorse
	case worse < RoundsToConfirm:
		return LooksWorse
	}
	return Worse
}
