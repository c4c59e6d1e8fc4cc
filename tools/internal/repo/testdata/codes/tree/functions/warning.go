package functions

type Warning struct{ Code string }
