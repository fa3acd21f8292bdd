package plan

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// TimesFile has the measured times, from the top of the source.
const TimesFile = "functional/suite/plan/times.txt"

const timesHeader = "# Seconds on two cores, which balance the shards. After make test-all, renew them: go run ./functional/suite times\n"

// Times has the seconds of pieces of work, by the names that [Piece] gives them. The times only
// balance the shards: a test that has none runs all the same.
type Times map[string]int

// Piece names the smallest work that a shard takes. The unit tests of a package stay together,
// because building them costs more than most of them take.
func Piece(mode Mode, dir, test string) string {
	if mode == Plain || mode == Raced {
		return fmt.Sprint(mode, " ", dir)
	}
	return fmt.Sprint(mode, " ", dir, " ", test)
}

// ParseTimes reads the text of [TimesFile].
func ParseTimes(text string) (Times, error) {
	times := Times{}
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		seconds, err := strconv.Atoi(words[0])
		if err != nil || seconds < 0 || len(words) < 3 {
			return nil, fmt.Errorf("%s:%d: want seconds, a mode and a package; correct or delete the line", TimesFile, i+1)
		}
		times[strings.Join(words[1:], " ")] = seconds
	}
	return times, nil
}

// String returns the text of [TimesFile].
func (t Times) String() string {
	text := timesHeader
	for _, piece := range slices.Sorted(maps.Keys(t)) {
		text += fmt.Sprintf("%4d %s\n", t[piece], piece)
	}
	return text
}

// cost is how many seconds the piece of j adds to a shard on two cores.
func (t Times) cost(j Job) float64 {
	const (
		labsAtOnce     = 3
		packagesAtOnce = 3
		buildSeconds   = 3 // of a package's tests
	)
	measuredOr := func(guess int) float64 {
		if seconds, has := t[Piece(j.Mode, j.Package, j.Name)]; has {
			return float64(seconds)
		}
		return float64(guess)
	}
	switch {
	case j.Has(listing.Heavy):
		return measuredOr(900)
	case j.Package == "functional/e2e/popularimages":
		return measuredOr(300)
	case j.Mode == Seeds:
		return measuredOr(30)
	case !j.Mode.BootsMachines():
		return buildSeconds + measuredOr(3)/packagesAtOnce
	case j.TakesTurns:
		return measuredOr(60) / labsAtOnce
	}
	return measuredOr(20)
}
