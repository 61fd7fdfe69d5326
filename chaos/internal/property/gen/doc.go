// Package gen generates the cases of the properties. A case is plain data, and there are two kinds.
//
// A [Script] puts faults between the calls of two clients. It runs both in the simulation and on
// real servers, and its generators are not biased toward any failure.
//
// A plan, of type sim.Plan, also puts faults inside a call, so it runs only in the simulation. Its
// generators steer some of their cases toward a rare state.
package gen
