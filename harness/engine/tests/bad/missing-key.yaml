description: nothing else
