package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Shard is a part of all jobs.
type Shard struct {
	Jobs    []Job
	Seconds float64 // an estimate for two cores, without the builds that its jobs share
}

// shardsMax leaves work for each shard.
const shardsMax = 60

// ParseShard reads k/n.
func ParseShard(text string) (k, n int, err error) {
	left, right, _ := strings.Cut(text, "/")
	k, _ = strconv.Atoi(left) // 0 is refused below
	n, _ = strconv.Atoi(right)
	if k < 1 || k > n || n > shardsMax {
		return 0, 0, fmt.Errorf("SHARD=%q names no shard; write the second of three as 2/3 (at most %d shards), or promises", text, shardsMax)
	}
	return k, n, nil
}

// Shards divides jobs into n shards. The last sixth of the shards, and at least one, have the heavy
// jobs and no others, so that CI can leave them out.
func Shards(all []Job, n int, times Times) []Shard {
	if n == 1 {
		return divide(pieces(all, times), 1)
	}
	light := pieces(where(all, func(j Job) bool { return !j.IsHeavy() }), times)
	heavy := pieces(where(all, Job.IsHeavy), times)
	forHeavy := max(n/6, 1)
	return append(divide(light, n-forHeavy), divide(heavy, forHeavy)...)
}

// pieces puts jobs that need the same builds next to each other, so that few shards pay for each build.
func pieces(all []Job, times Times) (list []Shard) {
	labTargets := func(j Job) []string {
		if j.Mode.BootsMachines() {
			return j.Targets
		}
		return nil
	}
	// A subject links in seconds, so its tests stand with those of other subjects that need the same builds.
	group := func(j Job) string {
		if j.TakesTurns {
			return "functional"
		}
		return j.Package
	}
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b Job) int {
		return cmp.Or(
			slices.Index(Modes, a.Mode)-slices.Index(Modes, b.Mode),
			cmp.Compare(group(a), group(b)),
			slices.Compare(labTargets(a), labTargets(b)))
	})
	var previous string
	for _, j := range sorted {
		name := Piece(j.Mode, j.Package, j.Name)
		if name != previous {
			list = append(list, Shard{Seconds: times.cost(j)})
		}
		previous = name
		last := &list[len(list)-1]
		last.Jobs = append(last.Jobs, j)
	}
	return list
}

// divide cuts the list into n stretches of about equal time.
func divide(list []Shard, n int) []Shard {
	var secondsLeft float64
	for _, piece := range list {
		secondsLeft += piece.Seconds
	}
	shards := make([]Shard, n)
	for i := range shards {
		s := &shards[i]
		later := n - 1 - i
		fair := secondsLeft / float64(later+1)
		for len(list) > 0 {
			isFull := s.Seconds+list[0].Seconds/2 > fair || len(list) <= later
			if isFull && later > 0 && len(s.Jobs) > 0 {
				break
			}
			s.Jobs = append(s.Jobs, list[0].Jobs...)
			s.Seconds += list[0].Seconds
			list = list[1:]
		}
		secondsLeft -= s.Seconds
	}
	return shards
}
