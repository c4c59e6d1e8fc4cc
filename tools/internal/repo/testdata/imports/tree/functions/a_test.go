package functions_test

import _ "github.com/weir-run/weir/tools/internal/e2e/network"
