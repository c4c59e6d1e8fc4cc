- text: "# Warnings"
  codes:
    - code: known
      advice: Text.
    - code: unused
      advice: Text.
