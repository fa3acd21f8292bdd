// Package overview sums a cluster up for one screen, and declares the calls of the web page.
//
// [Of] is pure. A control machine runs it on its own copy of the registry, so that the answer stays
// small, however many units there are. What needs attention is package attention's judgement.
package overview
