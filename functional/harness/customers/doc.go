// Package customers places orders at a site in a lab, and logs what became of each.
//
// A POST with an order's ID as its body places it, and a GET lists the IDs that the site has stored.
// No order is repeated, unless [Load] says so. Whether one may fail or get lost is the caller's judgement.
package customers
