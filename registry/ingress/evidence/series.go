package evidence

// series adds up the probes of a route while some of them fail. One check of a slow page has too few to show
// that a share of its requests fails.
type series struct {
	new, old Responses
	streak   int // of the probes of the latest checks without a failure
}

// pool returns a route with the probes of its series. The failures of a run that has never served begin none.
func (j *Judge) pool(route Route, strictness Strictness) Route {
	tally := func(r Responses) Tally { return r.tally(route.countsRejections(strictness)) }
	latest := tally(route.New)
	s, isOpen := j.series[route.Name]
	isUp := j.hasWorked || latest.Failed < latest.Total
	if route.IsTCP || !isOpen && !isUp {
		return route
	}
	s.new.merge(route.New)
	s.old.merge(route.Old)
	s.streak += latest.Total
	if latest.Failed > 0 {
		s.streak = 0
	}
	sum := tally(s.new)
	sum.Streak = s.streak
	if !sum.exceeds(tally(route.Before)) || sum.hasRecovered() {
		delete(j.series, route.Name)
		return route
	}
	if j.series == nil {
		j.series = map[string]series{}
	}
	j.series[route.Name] = s
	route.New = s.new
	route.Old = s.old
	return route
}
