// Package demoshop runs the shop of testdata/demoshop on a lab, for the demo and for its test.
//
// [Open] starts the shop. Customers then place orders over HTTPS during [Shop.Release] and
// [Shop.CutPower], which return what the customers saw, and compare that with the goals.
//
// It boots no lab, and leaves it to the caller which machine has which role.
package demoshop
