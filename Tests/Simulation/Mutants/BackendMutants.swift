let backendMutants: [Mutant] = []
